/* agent/fetch/source_issue.c: a certificate of PKI/issue/ROLE: its key comes with it. */
#include "agent/fetch/pki_content.h"
#include "agent/fetch/source.h"

static bool takes(const struct spec *spec)
{
        return spec->certificate != NULL;
}

static int build(const struct source_question *question, struct vault_request *ret, char **ret_error)
{
        (void)ret_error;
        vault_request_certificate(ret, question->spec->path, question->spec->certificate, NULL);
        return 0;
}

const struct source source_issue = {
        .takes = takes,
        .build = build,
        .read = pki_content_read,
        .kind = KIND_CERTIFICATE,
};
