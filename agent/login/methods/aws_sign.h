/* agent/login/methods/aws_sign.h: AWS Signature Version 4, and the signed request that proves an AWS identity to Vault. Pure. */
#ifndef AGENT_AWS_SIGN_H
#define AGENT_AWS_SIGN_H

#include <stddef.h>
#include <stdint.h>

struct secret;

struct aws_keys {
        struct secret *id, *secret;
        struct secret *session_token; /* NULL for long-term keys. */
};

void aws_keys_done(struct aws_keys *keys); /* Wipes them; the struct can be filled again. */

struct aws_header {
        const char *name, *value; /* A header whose value is NULL is left out. */
};

/* A POST without a query string, which is the only form that STS needs. */
struct aws_request {
        const char *region, *service;
        const char *date;                 /* The value of X-Amz-Date, such as "20150830T123600Z". */
        const struct aws_header *headers; /* Sorted by name, ignoring case. All of them are signed. */
        size_t headers_len;
        const char *body;
        const char *path; /* NULL stands for "/". */
};

/* Returns the new value of X-Amz-Date. */
char *aws_date(uint64_t wall_usec);

/* Returns the new value of the Authorization header. */
struct secret *aws_sign(const struct aws_keys *keys, const struct aws_request *request);

/* Returns the new host name of a region's STS endpoint. */
char *aws_sts_host(const char *region);

/* The parts of a signed sts:GetCallerIdentity request, in base64, as Vault's login takes them. */
struct aws_proof {
        struct secret *url, *headers, *body;
};

/* server_id is the value of X-Vault-AWS-IAM-Server-ID, or NULL. The caller calls aws_proof_done(). */
void aws_proof_make(const struct aws_keys *keys, const char *region, const char *server_id, uint64_t wall_usec,
                    struct aws_proof *ret);
void aws_proof_done(struct aws_proof *proof);

#endif
