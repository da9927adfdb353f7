/* agent/login/methods/jwt_claims.c: decodes the claims of a JWT in compact form (RFC 7519). */
#include "agent/login/methods/jwt_claims.h"

#include <string.h>

#include "agent/login/methods/auth_credentials.h"
#include "common/json/json.h"
#include "common/secret.h"

#define PRINCIPAL_MAX ((size_t)1 << 20)

struct secret *jwt_claims_principal(const struct secret *jwt)
{
        const char *start = jwt ? strchr(secret_bytes(jwt), '.') : NULL, *end = start ? strchr(start + 1, '.') : NULL;
        cleanup_secret struct secret *payload =
                end ? auth_base64url_decode(start + 1, (size_t)(end - start - 1)) : NULL;
        cleanup_json json_t *claims = payload ? json_read(secret_bytes(payload), secret_len(payload), NULL, 0) : NULL;
        cleanup_json json_t *names = NULL;
        struct secret *principal;

        if (!json_is_object(claims))
                return NULL;
        names = json_pack("[O?, O?]", json_object_get(claims, "iss"), json_object_get(claims, "sub"));
        principal = secret_new(PRINCIPAL_MAX);
        return json_write_secret(names, principal) == 0 ? principal : secret_free(principal);
}
