/* agent/store/health.c: what is wrong with the agent, put into words for one listener. */
#include "agent/store/health.h"

#include <string.h>

#include "agent/config/config.h"
#include "agent/store/policy.h"
#include "common/mem.h"
#include "common/utf8.h"

#define NAMED_MAX 20 /* ten thousand names help nobody, and cost each time */

static void add_line(struct health *h, char *line)
{
        if (!h->reasons)
                h->reasons = json_array();
        json_array_append_new(h->reasons, json_string(utf8_repair(line)));
        mem_free(line);
}

static void count(struct health *h, const char *what)
{
        for (size_t i = 0; i < HEALTH_KINDS_MAX; i++) {
                if (h->rest[i].what && strcmp(h->rest[i].what, what) != 0)
                        continue;
                h->rest[i].what = what;
                h->rest[i].secrets++;
                return;
        }
}

void health_of_secret(struct health *h, const struct config_secret *s, const char *what, const char *detail)
{
        if (!h)
                return;
        if (h->named == NAMED_MAX || (!h->tells_all && !(h->view && policy_view_may_read(h->view, s)))) {
                count(h, what);
                return;
        }
        h->named++;
        add_line(h, mem_printf("%s: %s", s->name, h->tells_all ? detail : what));
}

void health_of_agent(struct health *h, const char *part, const char *what, const char *detail)
{
        if (h)
                add_line(h, mem_printf("%s: %s", part, h->tells_all ? detail : what));
}

bool health_is_empty(const struct health *h)
{
        return !h->reasons && !h->rest[0].what;
}

json_t *health_reasons(struct health *h)
{
        json_t *reasons;

        for (size_t i = 0; i < HEALTH_KINDS_MAX && h->rest[i].what; i++)
                add_line(h, mem_printf("%u not named here: %s", h->rest[i].secrets, h->rest[i].what));
        memset(h->rest, 0, sizeof(h->rest));
        h->named = 0;
        reasons = h->reasons ? h->reasons : json_array();
        h->reasons = NULL;
        return reasons;
}

void health_done(struct health *h)
{
        json_decref(h->reasons);
        h->reasons = NULL;
}
