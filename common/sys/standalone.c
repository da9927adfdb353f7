/* common/sys/standalone.c: restricts the name services of a static program, and finds the host's CA bundle. */
#include "common/sys/standalone.h"

#include <nss.h>
#include <stddef.h>
#include <unistd.h>

#include "common/mem.h"

/* Any other service in /etc/nsswitch.conf is a shared library. It would load a second C library, and the process would crash. */
void standalone_setup(void)
{
        static const char *const databases[] = {"passwd", "group", "initgroups", "services", "protocols"};

        if (!STANDALONE)
                return;
        for (size_t i = 0; i < array_len(databases); i++)
                (void)__nss_configure_lookup(databases[i], "files");
        (void)__nss_configure_lookup("hosts", "files dns");
}

const char *standalone_ca_bundle(void)
{
        static const char *const paths[] = {
                "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Ubuntu, Alpine */
                "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL, Fedora */
                "/etc/pki/tls/certs/ca-bundle.crt",                  /* their older name for it */
                "/etc/ssl/ca-bundle.pem",                            /* SUSE */
                "/etc/ssl/cert.pem",                                 /* Alpine's other name for it */
        };

        for (size_t i = 0; i < array_len(paths); i++)
                if (eaccess(paths[i], R_OK) == 0)
                        return paths[i];
        return NULL;
}
