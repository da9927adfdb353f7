/* agent/pki/pki_name.c: what may stand as a name in a certificate request. */
#include "agent/pki/pki_name.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>

#include "common/encoding.h"
#include "common/parse.h"
#include "common/utf8.h"

#define DNS_NAME_MAX 253
#define NAME_MAX_LEN 1024

/* What is wrong with one label, which ends at a dot or at the name's end; NULL: nothing. */
static const char *label_fault(const char *label, size_t len)
{
        if (len == 0)
                return "has an empty label: a leading, trailing or repeated dot";
        if (len > 63)
                return "has a label longer than 63 characters (RFC 1035 2.3.4)";
        if (label[0] == '-' || label[len - 1] == '-')
                return "has a label that begins or ends with a hyphen";
        for (size_t i = 0; i < len; i++) {
                if (label[i] == ':')
                        return "has a port; remove it, because a certificate names only the host";
                if (label[i] == '*')
                        return "has a * that is not the entire first label";
                if (!isalnum((unsigned char)label[i]) && label[i] != '-' && label[i] != '_')
                        return "is neither a DNS name nor an email address";
        }
        return NULL;
}

/* RFC 1123 2.1, with "*." in front where it is a wildcard, and "_" as Vault's roles take it. */
static const char *dns_fault(const char *name)
{
        const char *label = strncmp(name, "*.", 2) == 0 ? name + 2 : name, *wrong = NULL;

        if (!*name)
                return "is empty";
        if (strlen(name) > DNS_NAME_MAX)
                return "is longer than 253 characters (RFC 1035 3.1)";
        for (;; label++) {
                size_t len = strcspn(label, ".");

                wrong = label_fault(label, len);
                label += len;
                if (wrong || !*label)
                        return wrong;
        }
}

bool pki_name_is_dns(const char *name)
{
        return !dns_fault(name);
}

bool pki_name_is_ip(const char *text, unsigned char ret_bytes[16], int *ret_len)
{
        if (inet_pton(AF_INET, text, ret_bytes) == 1) {
                *ret_len = 4;
                return true;
        }
        if (inet_pton(AF_INET6, text, ret_bytes) == 1) {
                *ret_len = 16;
                return true;
        }
        return false;
}

static bool has_byte(const char *text, unsigned char from, unsigned char to)
{
        for (; *text; text++)
                if ((unsigned char)*text >= from && (unsigned char)*text <= to)
                        return true;
        return false;
}

static const char *alt_fault(const char *name)
{
        const char *at = strchr(name, '@');
        unsigned char ip[16];
        int len;

        if (pki_name_is_ip(name, ip, &len))
                return "is an IP address; put it in ip_sans";
        if (strpbrk(name, ", \t\r\n\"\\"))
                return "is not a single name; quote each name separately";
        if (has_byte(name, 0x80, 0xff))
                return "has non-ASCII characters; write it in Punycode: xn--...";
        if (at && at > name && parse_is_printable(name))
                return dns_fault(at + 1);
        return dns_fault(name);
}

static const char *ip_fault(const char *text)
{
        unsigned char ip[16];
        int len;

        return pki_name_is_ip(text, ip, &len) ? NULL
                                              : "is not an IP address; put names in alt_names, and omit any port";
}

/* "[::1]": in brackets, where a name would stand. ret_len: its bytes */
static bool is_bracketed_ip(const char *host, size_t *ret_len)
{
        size_t len = strcspn(host, "]");
        char text[INET6_ADDRSTRLEN] = "";
        struct in6_addr ip;

        if (host[len] != ']' || len > sizeof(text))
                return false;
        memcpy(text, host + 1, len - 1);
        *ret_len = len + 1;
        return inet_pton(AF_INET6, text, &ip) == 1;
}

/* RFC 3986 3.2, as far as Vault reads it in a certificate request: NULL where it does, or where there is no host. */
static const char *host_fault(const char *uri)
{
        const char *host = strstr(uri, "://"), *end, *port;
        size_t len;

        if (!host || host != strchr(uri, ':'))
                return NULL;
        host += 3;
        end = host + strcspn(host, "/?#");
        for (const char *at = host; (at = memchr(at, '@', (size_t)(end - at))) != NULL;)
                host = ++at;
        len = strcspn(host, ":/?#");
        if (*host == '[' && !is_bracketed_ip(host, &len))
                return "is not a valid URI: [ ] must enclose an IPv6 address and nothing else";
        port = host + len;
        if (port < end && (*port != ':' || port + 1 + strspn(port + 1, "0123456789") != end))
                return "is not a valid URI: its port is not a number";
        if (len > 0 && (*host == '.' || port[-1] == '.' || memmem(host, len, "..", 2)))
                return "is not a valid URI: its host has an empty label";
        return NULL;
}

/* RFC 3986: a scheme, a colon and something behind it, in ASCII; what is percent-encoded is so properly. */
static const char *uri_fault(const char *uri)
{
        size_t scheme = strspn(uri, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789+.-");

        if (!isalpha((unsigned char)*uri) || uri[scheme] != ':' || uri[scheme + 1] == '\0')
                return "is not a URI; put names in alt_names";
        if (!parse_is_printable(uri) || strpbrk(uri, ",\"\\<>^`{|}"))
                return "is not a valid URI: it contains a character that must be percent-encoded";
        for (const char *p = strchr(uri, '%'); p; p = strchr(p + 1, '%'))
                if (hex_digit(p[1]) < 0 || hex_digit(p[2]) < 0)
                        return "is not a valid URI: two hexadecimal digits must follow each %";
        return host_fault(uri);
}

static const char *common_fault(const char *name)
{
        if (!*name)
                return "is empty; remove it, or set a name";
        if (has_byte(name, 0, 0x1f) || has_byte(name, 0x7f, 0x7f))
                return "contains a control character";
        return utf8_is_valid(name, strlen(name)) ? NULL : "is not valid UTF-8";
}

/* As Vault takes it: OID;UTF8:VALUE, several of them with a comma between. */
static const char *other_fault(const char *name)
{
        size_t len = strspn(name, "0123456789.");

        if (len < 3 || !strchr(name, '.') || name[0] == '.' || name[len - 1] == '.' ||
            (strncmp(name + len, ";UTF8:", 6) != 0 && strncmp(name + len, ";UTF-8:", 7) != 0))
                return "is not a valid otherName; write it like 1.3.6.1.4.1.311.20.2.3;UTF8:me@example";
        return strchr(name, ',') ? "has a comma, which Vault treats as a separator between names" : common_fault(name);
}

const char *pki_name_fault(enum pki_name kind, const char *name)
{
        if (strlen(name) > NAME_MAX_LEN)
                return "is too long for a name";
        switch (kind) {
        case PKI_NAME_COMMON: return common_fault(name);
        case PKI_NAME_ALT: return alt_fault(name);
        case PKI_NAME_IP: return ip_fault(name);
        case PKI_NAME_URI: return uri_fault(name);
        case PKI_NAME_OTHER: return other_fault(name);
        }
        return NULL;
}
