/* tests/sim/world_pki.h: a PKI engine at pki/ and an SSH CA at ssh-ca/ for the simulated Vault. */
#ifndef TESTS_SIM_WORLD_PKI_H
#define TESTS_SIM_WORLD_PKI_H

#include <stdbool.h>

#define PKI_ISSUE   "pki/issue/web" /* Any suffix names another role. */
#define PKI_LIST    "pki/issuers/?list=true"
#define PKI_CHAIN   "pki/cert/ca_chain"
#define SSH_SIGN    "ssh-ca/sign/user"
#define SSH_CA      "ssh-ca/config/ca"

/* Issuers are numbered from 1 like certificates. pki/issuer/N reports on issuer N. */
struct world_pki {
        struct {
                bool is_revoked, is_deleted;
                long serial;
                long long end_s; /* On the wall clock. */
        } issuer[8];
        struct {
                bool is_revoked;
                unsigned issuer;
        } leaf[1024]; /* The serial number of certificate N is "N", with two digits. Only the first 70 can be looked up. */
        unsigned issuers, default_issuer, leaves;
        unsigned role_issuer; /* The role's issuer_ref; 0 means the default issuer. */
        unsigned ssh_ca;      /* Any other number is another key. */
        unsigned leaf_ttl_s;  /* Of new X.509 certificates. */
        bool refuses_to_outlive; /* leaf_not_after_behavior is "err", as by default in Vault, instead of "permit". */
        unsigned root_ttl_s;  /* Of new roots. */
        unsigned refusals;    /* Certificates that would have outlived their issuer. */
        unsigned signed_keys; /* The serial number of SSH certificate N is "N", with two digits. */
};

extern struct world_pki pki;

void world_pki_mount(void); /* Call it after world_setup(). The mount gets one issuer. */
unsigned world_pki_add_issuer(double ttl_s); /* An intermediate CA. */
unsigned world_pki_add_namesake(unsigned issuer); /* An intermediate CA with the serial number of that issuer. */
unsigned world_pki_add_root(void);
unsigned world_pki_issuer_in(const char *text); /* Return: the first issuer whose certificate is in text; 0 if there is none. */

#endif
