/*
 * tests/lib/fakes/slow_keys.c: loaded before a program: making an RSA key takes as long as a test wants.
 *
 * $SLOW_KEYS: a file. The key's bits are added to it as a line; OpenSSL begins when the file is gone.
 */
#include <dlfcn.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static void hold(size_t bits)
{
        const char *path = getenv("SLOW_KEYS");
        int fd = path ? open(path, O_WRONLY | O_APPEND | O_CLOEXEC) : -1;

        if (fd < 0)
                return;
        dprintf(fd, "%zu\n", bits);
        close(fd);
        while (access(path, F_OK) == 0)
                usleep(20000);
}

EVP_PKEY *EVP_PKEY_Q_keygen(OSSL_LIB_CTX *library, const char *properties, const char *type, ...)
{
        __typeof__(&EVP_PKEY_Q_keygen) real;
        EVP_PKEY *key;
        va_list more;

        *(void **)(void *)&real = dlsym(RTLD_NEXT, "EVP_PKEY_Q_keygen");
        va_start(more, type);
        if (strcmp(type, "RSA") == 0) {
                size_t bits = va_arg(more, size_t);

                hold(bits);
                key = real(library, properties, type, bits);
        } else {
                key = real(library, properties, type, strcmp(type, "EC") == 0 ? va_arg(more, char *) : NULL);
        }
        va_end(more);
        return key;
}
