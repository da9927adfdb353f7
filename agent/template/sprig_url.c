/* agent/template/sprig_url.c: Sprig's urlParse and urlJoin, with the rules of Go's net/url. Errors never quote the URL. */
#include <arpa/inet.h>
#include <string.h>

#include "agent/template/number.h"
#include "agent/template/sprig.h"
#include "common/mem.h"

/* The punctuation that needs no escape in each part of a URL. */
#define IN_USER     "-_.~$&+,;="
#define IN_PATH     IN_USER "/:@"
#define IN_FRAGMENT IN_PATH "?!()*"
#define IN_HOST     IN_USER "!'()*:[]<>\""

enum part { SCHEME, OPAQUE, USERINFO, HOST, PATH, QUERY, FRAGMENT, PARTS };

static const char *const keys[PARTS] = {"scheme", "opaque", "userinfo", "host", "path", "query", "fragment"};

struct url {
        struct text parts[PARTS]; /* HOST, PATH and FRAGMENT are unescaped. */
        bool has_user;
};

static bool is_letter(char c)
{
        return (c | 32) >= 'a' && (c | 32) <= 'z';
}

static bool is_allowed(char c, const char *punctuation)
{
        return is_letter(c) || (c >= '0' && c <= '9') || (c && strchr(punctuation, c));
}

static struct text before(struct text t, const char *end)
{
        return end ? (struct text){t.p, (size_t)(end - t.p)} : t;
}

static struct text from(struct text t, const char *start)
{
        return start ? (struct text){start, (size_t)(t.p + t.len - start)} : (struct text){t.p + t.len, 0};
}

/* Removes the first c and the rest from *t. Return: that rest. */
static struct text cut(struct text *t, char c)
{
        const char *found = memchr(t->p, c, t->len);
        struct text rest = from(*t, found ? found + 1 : NULL);

        *t = before(*t, found);
        return rest;
}

static bool has_colon_in_first_segment(struct text path)
{
        (void)cut(&path, '/');
        return memchr(path.p, ':', path.len) != NULL;
}

static void escape(struct build *b, struct text t, const char *punctuation)
{
        for (size_t i = 0; i < t.len; i++) {
                unsigned char c = (unsigned char)t.p[i];

                if (is_allowed(t.p[i], punctuation))
                        build_char(b, t.p[i]);
                else
                        build_add(b, (char[]){'%', "0123456789ABCDEF"[c >> 4], "0123456789ABCDEF"[c & 15]}, 3);
        }
}

static char escaped_byte(struct run *r, struct text t, size_t at)
{
        uint64_t byte;

        if (t.len - at < 3 || number_read_uint((struct text){t.p + at + 1, 2}, 16, &byte) < 0)
                run_fail(r, "invalid URL: a \"%%\" is not followed by two hexadecimal digits");
        return (char)byte;
}

static struct text unescape(struct run *r, struct text t)
{
        struct build b = {.run = r};

        for (size_t i = 0; i < t.len; i += t.p[i] == '%' ? 3 : 1)
                build_char(&b, (char)(t.p[i] == '%' ? escaped_byte(r, t, i) : t.p[i]));
        return build_done(&b);
}

/* In a host, only "%" and bytes above 127 may be escaped. In the zone of an IPv6 address, only "%", a space and host characters. */
static void check_host_characters(struct run *r, struct text t, bool is_zone)
{
        for (size_t i = 0; i < t.len; i++) {
                char c = (char)(t.p[i] == '%' ? escaped_byte(r, t, i) : t.p[i]);
                bool is_ascii = (unsigned char)c < 128, is_valid = !is_ascii || is_allowed(c, IN_HOST);

                run_check_time_at(r, i);
                if (t.p[i] == '%')
                        is_valid = c == '%' || (is_zone ? is_allowed(c, IN_HOST " ") : !is_ascii);
                if (!is_valid)
                        run_fail(r, "invalid URL: the host contains an invalid character");
        }
}

/* Is t empty, or a colon and digits? */
static bool is_port(struct text t)
{
        for (size_t i = 0; i < t.len; i++)
                if (i == 0 ? t.p[i] != ':' : t.p[i] < '0' || t.p[i] > '9')
                        return false;
        return true;
}

static void check_ipv6(struct run *r, struct text inside)
{
        const char *percent = text_find(inside, TEXT("%25"));
        struct text address = before(inside, percent), zone = from(inside, percent);
        struct in6_addr *parsed = run_take(r, sizeof(*parsed));

        check_host_characters(r, address, false);
        check_host_characters(r, zone, true);
        if (zone.len == 3 || inet_pton(AF_INET6, run_cstr(r, address), parsed) != 1)
                run_fail(r, "invalid URL: the brackets do not hold an IPv6 address");
}

/* Only schemes other than HTTP may list several hosts with their ports. */
static struct text parse_host(struct run *r, struct text scheme, struct text host)
{
        const char *open = memrchr(host.p, '[', host.len), *close = memrchr(host.p, ']', host.len);
        bool is_http = text_is(scheme, "http") || text_is(scheme, "https");
        const char *colon = is_http ? memchr(host.p, ':', host.len) : memrchr(host.p, ':', host.len);

        if (open && (open != host.p || !close))
                run_fail(r, "invalid URL: the host has a misplaced bracket");
        if (!is_port(from(host, open ? close + 1 : colon)))
                run_fail(r, "invalid URL: the port is not a number");
        if (open)
                check_ipv6(r, from(before(host, close), open + 1));
        else
                check_host_characters(r, host, false);
        return unescape(r, host);
}

static void parse_authority(struct run *r, struct text authority, struct url *url)
{
        const char *at = memrchr(authority.p, '@', authority.len);
        struct text all = before(authority, at), user = all, password = cut(&user, ':');
        struct build b = {.run = r};

        url->parts[HOST] = parse_host(r, url->parts[SCHEME], at ? from(authority, at + 1) : authority);
        url->has_user = at != NULL;
        if (!at)
                return;
        for (size_t i = 0; i < all.len; i++)
                if (!is_allowed(all.p[i], IN_USER ":!'()*%@"))
                        run_fail(r, "invalid URL: the user or password contains a character that must be escaped");
        escape(&b, unescape(r, user), IN_USER);
        build_repeat(&b, ':', user.len < all.len);
        escape(&b, unescape(r, password), IN_USER);
        url->parts[USERINFO] = build_done(&b);
}

/* Removes the scheme and its colon from *rest. Return: the scheme in lower case; empty if there is none. */
static struct text parse_scheme(struct run *r, struct text *rest)
{
        struct value scheme = value_text((struct text){rest->p, 0});

        while (scheme.text.len < rest->len && is_allowed(rest->p[scheme.text.len], "+-."))
                scheme.text.len++;
        if (scheme.text.len == rest->len || rest->p[scheme.text.len] != ':' || !is_letter(rest->p[0]))
                return TEXT("");
        *rest = from(*rest, rest->p + scheme.text.len + 1);
        return function_to_lower(r, &scheme, 1).text;
}

static struct url parse(struct run *r, struct text rest)
{
        struct url url = {.has_user = false};
        size_t slashes = 0;

        for (size_t i = 0; i < PARTS; i++)
                url.parts[i] = TEXT("");
        if (rest.len == 0)
                return url;
        url.parts[FRAGMENT] = unescape(r, cut(&rest, '#'));
        for (size_t i = 0; i < rest.len; i++)
                if ((unsigned char)rest.p[i] < ' ' || rest.p[i] == 0x7F)
                        run_fail(r, "invalid URL: it contains a control character");
        url.parts[SCHEME] = parse_scheme(r, &rest);
        url.parts[QUERY] = cut(&rest, '?');
        while (slashes < 3 && slashes < rest.len && rest.p[slashes] == '/')
                slashes++;
        if (slashes == 0 && url.parts[SCHEME].len > 0) {
                url.parts[OPAQUE] = rest;
                return url;
        }
        if (has_colon_in_first_segment(rest))
                run_fail(r, "invalid URL: the text before the first colon is not a scheme");
        if (slashes == 2 || (slashes == 3 && url.parts[SCHEME].len > 0)) {
                const char *path = memchr(rest.p + 2, '/', rest.len - 2);

                parse_authority(r, from(before(rest, path), rest.p + 2), &url);
                rest = from(rest, path);
        }
        url.parts[PATH] = unescape(r, rest);
        return url;
}

static struct text host_name(struct text host)
{
        const char *colon = memrchr(host.p, ':', host.len);

        if (is_port(from(host, colon)))
                host = before(host, colon);
        if (host.len >= 2 && host.p[0] == '[' && host.p[host.len - 1] == ']')
                return (struct text){host.p + 1, host.len - 2};
        return host;
}

static struct value url_parse(struct run *r, struct value *a, size_t len)
{
        struct url url = parse(r, a[0].text);
        struct value map = value_map(r, VALUE_MAP);

        (void)len;
        for (size_t i = 0; i < PARTS; i++)
                value_set(r, map.map, (struct text){keys[i], strlen(keys[i])}, value_text(url.parts[i]));
        value_set(r, map.map, TEXT("hostname"), value_text(host_name(url.parts[HOST])));
        return map;
}

static struct url url_of_map(struct run *r, const struct value_map *map)
{
        struct build with_user = {.run = r};
        struct url url = {.has_user = false}, parsed;

        for (size_t i = 0; i < PARTS; i++) {
                const struct value *v = value_find(map, (struct text){keys[i], strlen(keys[i])});

                if (v && v->type != VALUE_STRING && v->type != VALUE_NUMBER)
                        run_fail(r, "wrong type: \"%s\" must be a string, got %s", keys[i], value_type_name(*v));
                url.parts[i] = v && v->text.len > 0 ? v->text : TEXT("");
        }
        if (url.parts[USERINFO].len == 0)
                return url;
        build_str(&with_user, "proto://");
        build_text(&with_user, url.parts[USERINFO]);
        build_str(&with_user, "@host");
        parsed = parse(r, build_done(&with_user));
        url.parts[USERINFO] = parsed.parts[USERINFO];
        url.has_user = parsed.has_user;
        return url;
}

static void write_authority_and_path(struct build *b, const struct url *url)
{
        struct text host = url->parts[HOST], path = url->parts[PATH];

        if (host.len > 0 || url->has_user || (url->parts[SCHEME].len > 0 && path.len > 0))
                build_str(b, "//");
        build_text(b, url->parts[USERINFO]);
        build_repeat(b, '@', url->has_user);
        escape(b, host, IN_HOST);
        build_repeat(b, '/', host.len > 0 && path.len > 0 && path.p[0] != '/');
        if (b->len == 0 && has_colon_in_first_segment(path))
                build_str(b, "./");
        escape(b, path, text_is(path, "*") ? "*" : IN_PATH);
}

static struct value url_join(struct run *r, struct value *a, size_t len)
{
        struct url url = url_of_map(r, a[0].map);
        struct build b = {.run = r};

        (void)len;
        build_text(&b, url.parts[SCHEME]);
        build_repeat(&b, ':', url.parts[SCHEME].len > 0);
        build_text(&b, url.parts[OPAQUE]);
        if (url.parts[OPAQUE].len == 0)
                write_authority_and_path(&b, &url);
        build_repeat(&b, '?', url.parts[QUERY].len > 0);
        build_text(&b, url.parts[QUERY]);
        build_repeat(&b, '#', url.parts[FRAGMENT].len > 0);
        escape(&b, url.parts[FRAGMENT], IN_FRAGMENT);
        return value_text(build_done(&b));
}

static const struct function functions[] = {
        {"sprig_urlParse", "s", url_parse},
        {"sprig_urlJoin", "m", url_join},
};

const struct function_table sprig_url_functions = {functions, array_len(functions)};
