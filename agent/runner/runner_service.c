/* agent/runner/runner_service.c: asks systemd whether a reload would leave a unit with the old secret. */
#include "agent/runner/runner_service.h"

#include <errno.h>
#include <fnmatch.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "agent/runner/runner.h"
#include "common/mem.h"

#define UNIT        MANAGER_NAME ".Unit"
#define SERVICE     MANAGER_NAME ".Service"
#define cleanup_msg __attribute__((cleanup(sd_bus_message_unrefp)))

/* systemd searches these directories for a relative source, and for the pattern of an import. */
static const char *const stores[] = {"/etc/credstore", "/run/credstore", "/usr/local/lib/credstore",
                                     "/usr/lib/credstore"};

struct inquiry {
        sd_bus *bus;
        const char *object;
        sd_bus_error *error;
        const struct runner_delivery *delivery;
        struct service *service;
        char **sandboxed;        /* The paths that the agent's unit hides from the agent, but not from this process. */
        bool are_requests_known; /* The agent has seen every request of the unit's last start. */
};

static bool is_listed(const char *const *list, const char *text)
{
        for (; list && *list; list++)
                if (strcmp(*list, text) == 0)
                        return true;
        return false;
}

/* --- files --- */

/* The source may be a pattern or a directory of credentials, and the output may be a directory too. */
static bool paths_overlap(const char *source, const char *output)
{
        size_t len = strlen(output);

        if (strncmp(source, output, len) == 0 && (source[len] == '\0' || source[len] == '/'))
                return true;
        return fnmatch(source, output, FNM_PATHNAME | FNM_LEADING_DIR) == 0;
}

static void note_hidden(struct service *service, const char *path)
{
        if (!service->hidden_path)
                service->hidden_path = mem_strdup(path);
}

static bool is_sandboxed(const struct inquiry *q, const char *path)
{
        for (char **entry = q->sandboxed; path && entry && *entry; entry++) {
                const char *hidden = *entry + strspn(*entry, "-+");

                if (fnmatch(hidden, path, FNM_PATHNAME | FNM_LEADING_DIR) == 0 && access(hidden, F_OK) == 0)
                        return true;
        }
        return false;
}

/* Return: as realpath(3) in the agent. */
static char *resolve(const struct inquiry *q, const char *source)
{
        char *real = realpath(source, NULL);
        int error = errno;

        if (is_sandboxed(q, source) || is_sandboxed(q, real)) {
                free(real);
                real = NULL;
                error = EACCES;
        }
        errno = error;
        return real;
}

static void examine_path(struct inquiry *q, const char *source)
{
        char *real_source = resolve(q, source);

        if (!real_source && errno == EACCES)
                note_hidden(q->service, source);
        for (const char *const *file = q->delivery->files; *file; file++) {
                char *real_file = real_source ? realpath(*file, NULL) : NULL;

                if (paths_overlap(source, *file) || (real_file && paths_overlap(real_source, real_file)))
                        q->service->needs_restart = true;
                free(real_file);
        }
        free(real_source);
}

static int abort_if_denied(const char *directory, int error)
{
        (void)directory;
        return error == EACCES;
}

/* Any file that a pattern matches may be a link. */
static void examine_source(struct inquiry *q, const char *source)
{
        glob_t matches = {0};

        if (!q->delivery->files)
                return;
        examine_path(q, source);
        if (glob(source, GLOB_NOSORT, abort_if_denied, &matches) == GLOB_ABORTED)
                note_hidden(q->service, source);
        for (size_t i = 0; i < matches.gl_pathc; i++)
                examine_path(q, matches.gl_pathv[i]);
        globfree(&matches);
}

static void examine_stores(struct inquiry *q, const char *name)
{
        for (size_t i = 0; i < array_len(stores); i++) {
                cleanup_free char *path = mem_printf("%s/%s", stores[i], name);

                examine_source(q, path);
        }
}

/* --- the credential socket --- */

/* The first block that matches applies, as on the socket. */
static bool is_granted(const struct inquiry *q, const char *id)
{
        for (const char *const *block = q->delivery->blocks; block && *block; block += 3)
                if (strcmp(block[0], id) == 0 && fnmatch(block[1], q->service->name, 0) == 0)
                        return is_listed(q->delivery->secrets, block[2]);
        return false;
}

static bool has_requested_secret(const struct inquiry *q)
{
        size_t len = strlen(q->service->name);

        for (const char *const *name = q->delivery->requests.names; name && *name; name++)
                if (strncmp(*name, q->service->name, len) == 0 && (*name)[len] == '/' && is_granted(q, *name + len + 1))
                        return true;
        return false;
}

/* systemd connects to a socket only if the source is an absolute path. */
static bool is_other_file(const char *source)
{
        struct stat st;

        return *source != '/' || (stat(source, &st) == 0 && !S_ISSOCK(st.st_mode));
}

/* A unit that started before the agent made its requests to an earlier run, so its credential block is all there is to go by. */
static void examine_block(struct inquiry *q, const char *id, const char *source)
{
        if (!q->are_requests_known && is_granted(q, id) && !is_other_file(source))
                q->service->needs_restart = true;
}

/* --- the unit's properties --- */

/* Return: 1, and ret is inside the list; 0 if this version of systemd does not have the property; -errno. */
static int open_list(const struct inquiry *q, const char *property, const char *type, sd_bus_message **ret)
{
        int r = sd_bus_get_property(q->bus, MANAGER_NAME, q->object, SERVICE, property, q->error, ret, type);

        if (sd_bus_error_has_name(q->error, SD_BUS_ERROR_UNKNOWN_PROPERTY)) {
                sd_bus_error_free(q->error);
                return 0;
        }
        return r < 0 ? r : sd_bus_message_enter_container(*ret, 'a', type + 1);
}

static int examine_environment(struct inquiry *q)
{
        cleanup_msg sd_bus_message *list = NULL;
        int r = open_list(q, "EnvironmentFiles", "a(sb)", &list);
        const char *path;
        int is_optional;

        while (r > 0 && (r = sd_bus_message_read(list, "(sb)", &path, &is_optional)) > 0)
                examine_source(q, path);
        return r;
}

/* LoadCredential= exists since systemd 247. */
static int examine_credentials(struct inquiry *q)
{
        cleanup_msg sd_bus_message *list = NULL;
        int r = open_list(q, "LoadCredential", "a(ss)", &list);
        const char *id, *source;

        while (r > 0 && (r = sd_bus_message_read(list, "(ss)", &id, &source)) > 0) {
                examine_block(q, id, source);
                if (*source == '/')
                        examine_source(q, source);
                else
                        examine_stores(q, source);
        }
        return r;
}

/* ImportCredential= exists since systemd 254. */
static int examine_imports(struct inquiry *q)
{
        cleanup_msg sd_bus_message *list = NULL;
        int r = open_list(q, "ImportCredential", "as", &list);
        const char *pattern;

        while (r > 0 && (r = sd_bus_message_read(list, "s", &pattern)) > 0)
                examine_stores(q, pattern);
        return r;
}

static int examine_inputs(struct inquiry *q)
{
        uint64_t since_usec = q->delivery->requests.since_usec, start_usec = 0;
        int r = sd_bus_get_property_trivial(q->bus, MANAGER_NAME, q->object, UNIT, "InactiveExitTimestampMonotonic",
                                            q->error, 't', &start_usec);

        q->are_requests_known = since_usec > 0 && start_usec > since_usec;
        q->service->needs_restart = has_requested_secret(q);
        if (r >= 0)
                r = examine_environment(q);
        if (r >= 0)
                r = examine_credentials(q);
        if (r >= 0)
                r = examine_imports(q);
        if (q->service->needs_restart)
                q->service->hidden_path = mem_free(q->service->hidden_path);
        return r;
}

static int read_text(const struct inquiry *q, const char *property, char **ret_text)
{
        char *text = NULL;
        int r = sd_bus_get_property_string(q->bus, MANAGER_NAME, q->object, UNIT, property, q->error, &text);

        *ret_text = mem_strdup(text);
        free(text);
        return r;
}

static void add_path(char ***list, size_t *len, const char *path)
{
        *list = mem_resize(*list, *len + 2, sizeof(**list));
        (*list)[(*len)++] = mem_strdup(path);
        (*list)[*len] = NULL;
}

/* Return: new: the paths that the unit of this process hides from it; NULL if there are none, or if it is not in a service. */
static char **sandbox_of(sd_bus *bus, pid_t agent)
{
        static const char *const homes[] = {"/home", "/root", "/run/user"};
        cleanup_msg sd_bus_message *reply = NULL, *list = NULL, *home = NULL;
        struct inquiry q = {.bus = bus};
        const char *text;
        char **paths = NULL;
        size_t len = 0;

        if (sd_bus_call_method(bus, MANAGER_NAME, MANAGER_PATH, MANAGER_NAME ".Manager", "GetUnitByPID", NULL, &reply,
                               "u", (uint32_t)agent) < 0 ||
            sd_bus_message_read(reply, "o", &q.object) < 0)
                return NULL;
        if (open_list(&q, "InaccessiblePaths", "as", &list) > 0)
                while (sd_bus_message_read(list, "s", &text) > 0)
                        add_path(&paths, &len, text);
        if (sd_bus_get_property(bus, MANAGER_NAME, q.object, SERVICE, "ProtectHome", NULL, &home, "s") >= 0 &&
            sd_bus_message_read(home, "s", &text) > 0 && strcmp(text, "yes") == 0)
                for (size_t i = 0; i < array_len(homes); i++)
                        add_path(&paths, &len, homes[i]);
        return paths;
}

int service_examine(sd_bus *bus, const char *unit, const struct runner_delivery *delivery, pid_t agent,
                    sd_bus_error *error, struct service *ret_service)
{
        struct inquiry q = {.bus = bus, .error = error, .delivery = delivery, .service = ret_service};
        bool may_take_secret = (delivery->files || delivery->blocks) && fnmatch("*.service", unit, 0) == 0;
        cleanup_free char *load_state = NULL, *state = NULL;
        char *object = NULL;
        int can_reload = 0, r = sd_bus_path_encode(MANAGER_PATH "/unit", unit, &object);

        *ret_service = (struct service){0};
        q.object = object;
        if (r >= 0)
                r = read_text(&q, "Id", &ret_service->name);
        if (r >= 0)
                r = read_text(&q, "LoadState", &load_state);
        if (r >= 0)
                r = read_text(&q, "ActiveState", &state);
        if (r >= 0) {
                ret_service->is_missing = strcmp(load_state, "not-found") == 0;
                ret_service->is_running = strcmp(state, "inactive") != 0 && strcmp(state, "failed") != 0;
                r = sd_bus_get_property_trivial(bus, MANAGER_NAME, object, UNIT, "CanReload", error, 'b', &can_reload);
        }
        if (r >= 0 && can_reload && may_take_secret) {
                q.sandboxed = agent > 0 ? sandbox_of(bus, agent) : NULL;
                r = examine_inputs(&q);
                for (char **path = q.sandboxed; path && *path; path++)
                        mem_free(*path);
                mem_free(q.sandboxed);
        }
        free(object);
        return r < 0 ? r : 0;
}

void service_done(struct service *service)
{
        mem_free(service->name);
        mem_free(service->hidden_path);
}
