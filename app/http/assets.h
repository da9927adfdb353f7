/* app/http/assets.h: the files that are built into notesd. */
#ifndef APP_HTTP_ASSETS_H
#define APP_HTTP_ASSETS_H

#include <stddef.h>

#include "app/http/etag.h"

struct asset {
        const char *bytes; /* for ever */
        size_t len;
        char etag[ETAG_LEN + 1];
};

const struct asset *asset_openapi(void); /* the description of the HTTP interface (OpenAPI 3.1) */
const struct asset *asset_style(void);
const struct asset *asset_script(void);
const struct asset *asset_icon(void);

#endif
