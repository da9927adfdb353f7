/* agent/fetch/source_sign.c: a certificate of PKI/sign/ROLE: its key is made here and never leaves. */
#include "agent/fetch/pki_content.h"
#include "agent/fetch/source.h"
#include "agent/pki/keypair.h"
#include "common/mem.h"

static bool takes(const struct spec *spec)
{
        return spec->certificate && spec_verb_is(spec, "sign");
}

static int build(const struct source_question *question, struct vault_request *ret, char **ret_error)
{
        const struct spec *spec = question->spec;
        cleanup_free char *csr = NULL;
        int r = keypair_csr(question->key, spec->certificate, &csr, ret_error);

        if (r == 0)
                vault_request_certificate(ret, spec->path, spec->certificate, csr);
        return r;
}

const struct source source_sign = {
        .takes = takes,
        .build = build,
        .read = pki_content_read,
        .kind = KIND_CERTIFICATE,
        .needs_key = true,
};
