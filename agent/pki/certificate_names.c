/* agent/pki/certificate_names.c: prints the names of a certificate so that two certificates can be compared. */
#include "agent/pki/certificate_names.h"

#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include "common/mem.h"

char *certificate_names(const char *pem)
{
        BIO *in = BIO_new_mem_buf(pem, -1), *out = BIO_new(BIO_s_mem());
        X509 *cert = in && out ? PEM_read_bio_X509(in, NULL, NULL, NULL) : NULL;
        char *names = NULL;

        if (cert) {
                int at = X509_get_ext_by_NID(cert, NID_subject_alt_name, -1);
                char *text = NULL;
                long len;

                X509_NAME_print_ex(out, X509_get_subject_name(cert), 0, XN_FLAG_RFC2253);
                BIO_puts(out, "\n");
                if (at >= 0)
                        X509V3_EXT_print(out, X509_get_ext(cert, at), 0, 0);
                len = BIO_get_mem_data(out, &text);
                names = mem_strndup(text, (size_t)len);
        }
        ERR_clear_error();
        X509_free(cert);
        BIO_free(in);
        BIO_free(out);
        return names;
}
