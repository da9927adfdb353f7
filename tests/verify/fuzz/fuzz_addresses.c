/* tests/verify/fuzz/fuzz_addresses.c: where something is and who calls: host lists, Host fields, origins, redirects, listeners, names of units. */
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "agent/config/config.h"
#include "agent/client/vault_nodes.h"
#include "agent/api/unit_credentials.h"
#include "app/service/config.h"
#include "app/db/db_host.h"
#include "app/db/db_place.h"
#include "app/db/db_secret.h"
#include "app/http/hosts.h"
#include "common/http/host_name.h"
#include "common/json/json.h"
#include "common/loop/loop.h"
#include "common/mem.h"
#include "tests/verify/fuzz/fuzz.h"

#define NODE "http://127.0.0.1:8200"

/* The name that a unit's connection has: "\0RANDOM/unit/UNIT/ID". */
static void read_unit(const uint8_t *data, size_t size)
{
        struct sockaddr_un name = {.sun_family = AF_UNIX};
        size_t len = size < sizeof(name.sun_path) ? size : sizeof(name.sun_path);
        cleanup_free char *unit = NULL, *id = NULL, *end = NULL;

        memcpy(name.sun_path, data, len);
        if (!unit_credentials_read_name(&name, offsetof(struct sockaddr_un, sun_path) + len, &unit, &id))
                return;
        must(*unit && *id && !strchr(unit, '/') && !strchr(id, '/') && name.sun_path[0] == '\0');
        end = mem_printf("/unit/%s/%s", unit, id);
        must(len > strlen(end) && memcmp(name.sun_path + len - strlen(end), end, strlen(end)) == 0);
}

/* Only what check_where() lets through is asked for its parts. */
static void read_place(const char *text)
{
        cleanup_json json_t *data = json_pack("{s:s, s:s}", "host", text, "database", "notes");
        struct db_place place;
        char *error = NULL;

        if (!data)
                return;
        if (db_secret_place(data, 1, &place, &error) < 0) {
                must(error && *error);
                mem_free(error);
                return;
        }
        for (size_t i = 0; i < db_host_count(place.host); i++) {
                unsigned port;
                cleanup_free char *host = db_host_pick(place.host, i, place.port, &port);

                must(port >= 1 && port <= 65535 && !strchr(host, ','));
        }
        mem_free(place.host);
        mem_free(place.database);
}

static void read_host(const char *text)
{
        cleanup_free char *origin = mem_printf("https://%s", text);
        char name[HOST_NAME_LEN];
        bool is_name = host_name_bare(text, name);

        must(!is_name || (*name && strlen(name) < HOST_NAME_LEN && strstr(text, name)));
        must(is_name || !host_name_is_valid(text));
        must(hosts_is_own_origin(origin, text, true));
        (void)hosts_is_own_origin(text, "notes.example", true);
        if (is_name && host_name_is_localhost(name))
                must(host_name_is_own(name));
}

static void read_option(const char *option, const char *text)
{
        cleanup_free char *program = mem_strdup("notesd"), *flag = mem_strdup(option), *value = mem_strdup(text);
        char *argv[] = {program, flag, value, NULL}, *error = NULL;
        struct app_config config;

        if (app_config_read(3, argv, &config, &error) < 0) {
                must(error && *error);
                mem_free(error);
                return;
        }
        must(config.listens_len > 0);
        for (size_t i = 0; i < config.listens_len; i++)
                must(strchr(config.listens[i].address, ':') && !strpbrk(config.listens[i].address, "/ \t\n"));
        app_config_done(&config);
}

/* Wherever an answer sends us, the token goes to the node that it is for: the path alone is taken. */
static void read_redirect(const char *text)
{
        static struct vault_nodes *nodes;
        const char *path;

        if (!nodes) {
                char address[] = NODE;
                const struct config_vault vault = {.address = address, .timeout_usec = 1};
                char *error = NULL;

                nodes = vault_nodes_new(loop_new(), &vault, 1, &error);
                must(nodes != NULL);
        }
        path = vault_nodes_path_of(nodes, text);
        if (!path)
                return;
        must(strncmp(path, "/v1/", 4) == 0);
        must(path == text || (size_t)(path - text) == strlen(NODE));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
        cleanup_free char *text = mem_strndup((const char *)data, size);

        read_unit(data, size);
        read_place(text);
        read_host(text);
        read_option("--listen", text);
        read_option("--allowed-host", text);
        read_redirect(text);
        return 0;
}
