/* agent/pki/certificate.h: what a certificate says, and whether it, its key and its chain belong together. Pure. */
#ifndef AGENT_CERTIFICATE_H
#define AGENT_CERTIFICATE_H

#include <stdbool.h>
#include <stdint.h>

#include "agent/vault/spec.h"
#include "common/expiry.h"
#include "common/json/json.h"

struct secret;

struct certificate_facts {
        uint64_t not_before_usec, not_after_usec; /* wall clock */
        char serial[128];                         /* "1a:2b:...", as Vault writes it */
        bool is_ca;                               /* others can be issued with its key */
};

/* pem: one block, and blanks around it at most. Each: 0, or -EBADMSG and ret_error (new): what is wrong, for people. */
int certificate_read(const char *pem, struct certificate_facts *ret_facts, char **ret_error);

/*
 * Rule 12: the key fits the certificate; "issuing_ca" (text) and "ca_chain" (array of texts) of `data`, where they are there and not
 * empty, are certificates, and one of them issued the leaf. Whether it is valid now is the caller's to judge: clocks differ.
 */
int certificate_check(const char *pem, const struct secret *key_pem, const json_t *data, struct certificate_facts *ret_facts, char **ret_error);

/* New: the first of the DNS names and addresses that were asked for and that it does not hold; NULL: none. Of a good certificate. */
char *certificate_lacks(const char *pem, const struct spec_certificate *asked);

bool certificate_is_root(const char *pem); /* is it signed with its own key? */
bool certificate_is_signed_by(const char *pem, const json_t *issuers); /* Did any CA in that array of PEM strings sign it? */
bool certificate_is_same(const char *pem, const char *other_pem);
/*
 * data has Vault's issuing_ca and ca_chain. Returns the CA that is due first on the path that lasts longest. A chain that is
 * unreadable or very long gives all zero.
 */
struct expiry certificate_chain_limit(const json_t *data);

enum certificate_copy {
        COPY_NONE,
        COPY_NEEDED,    /* It is valid at a time when the root is not. */
        COPY_REDUNDANT, /* The root is valid already, and for at least as long. */
};

/* Return: new: for each of pems, whether it is a cross-signed copy of a root among them. */
enum certificate_copy *certificate_find_cross_signed(char *const *pems, size_t len, uint64_t now_usec);

#endif
