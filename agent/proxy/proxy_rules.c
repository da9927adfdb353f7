/* agent/proxy/proxy_rules.c: the decisions of the API proxy (PROXY.md). */
#include "agent/proxy/proxy_rules.h"

#include <string.h>

#include "agent/config/config.h"
#include "agent/config/config_pattern.h"
#include "agent/config/config_proxy_rules.h"
#include "agent/rules/instant.h"
#include "agent/store/policy.h"
#include "common/mem.h"

#define LOOKUP_BURST      3
#define LOOKUP_EVERY_USEC (60 * USEC_PER_SEC) /* A lease that is read all the time costs one lookup in this time. */

/* directory is the path with a final slash if the request is a list, and otherwise NULL. */
static bool matches(const struct config_proxy_path *rule, const char *path, const char *directory)
{
        return pattern_matches(rule->pattern, path) || (directory && pattern_matches(rule->pattern, directory));
}

/* Return: the capabilities that narrower rules take from a matching rule on this path. */
static unsigned withheld_from(const struct config_proxy *block, const struct config_proxy_path *rule, const char *path,
                              const char *directory)
{
        unsigned withheld = 0;

        for (size_t i = 0; i < block->paths_len; i++)
                if (matches(&block->paths[i], path, directory))
                        withheld |= config_rule_withholds(block, &block->paths[i], rule);
        return withheld;
}

const struct config_proxy_path *proxy_rule_for(const struct config_proxy *block, enum proxy_operation operation,
                                               const char *path)
{
        static const unsigned needed[] = {[PROXY_READ] = CAN_READ,
                                          [PROXY_LIST] = CAN_LIST,
                                          [PROXY_WRITE] = CAN_CREATE | CAN_UPDATE,
                                          [PROXY_PATCH] = CAN_PATCH,
                                          [PROXY_DELETE] = CAN_DELETE};
        /* Vault matches a list both with and without its final slash. */
        cleanup_free char *directory = operation == PROXY_LIST ? mem_printf("%s/", path) : NULL;

        for (size_t i = 0; i < block->paths_len; i++) {
                const struct config_proxy_path *rule = &block->paths[i];

                if (!(rule->capabilities & needed[operation]) || !matches(rule, path, directory))
                        continue;
                if (!(withheld_from(block, rule, path, directory) & needed[operation]))
                        return rule;
        }
        return NULL;
}

const struct config_proxy *proxy_block_for(const struct config *c, struct policy_view *caller,
                                           enum proxy_operation operation, const char *path)
{
        for (size_t i = 0; i < c->proxies_len; i++)
                if (proxy_rule_for(&c->proxies[i], operation, path) && policy_view_may_use(caller, &c->proxies[i]))
                        return &c->proxies[i];
        return NULL;
}

bool proxy_is_placeholder_login(const struct config *c, struct policy_view *caller, const struct proxy_request *r)
{
        for (size_t i = 0; r->operation == PROXY_WRITE && i < c->proxies_len; i++)
                for (char **path = c->proxies[i].placeholder_logins; path && *path; path++)
                        if (strcmp(*path, r->path) == 0 && policy_view_may_use(caller, &c->proxies[i]))
                                return true;
        return false;
}

bool proxy_has_rule_in(const struct config_proxy *block, const char *prefix)
{
        cleanup_free char *top = mem_strndup(prefix, strlen(prefix) - 1);

        for (size_t i = 0; i < block->paths_len; i++)
                if (pattern_matches_below(block->paths[i].pattern, prefix) ||
                    pattern_matches(block->paths[i].pattern, top))
                        return true;
        return false;
}

/* Every block is asked, so that the caller's unit is looked up now if any of them needs it. */
const struct config_proxy *proxy_block_with_rule_in(const struct config *c, struct policy_view *caller,
                                                    const char *prefix)
{
        const struct config_proxy *first = NULL;

        for (size_t i = c->proxies_len; i-- > 0;)
                if (proxy_has_rule_in(&c->proxies[i], prefix) && policy_view_may_use(caller, &c->proxies[i]))
                        first = &c->proxies[i];
        return first;
}

const struct config_proxy *proxy_block_of_caller(const struct config *c, struct policy_view *caller)
{
        const struct config_proxy *first = NULL;

        for (size_t i = c->proxies_len; i-- > 0;)
                if (policy_view_may_use(caller, &c->proxies[i]))
                        first = &c->proxies[i];
        return first;
}

const struct config_proxy *proxy_block_for_lease(const struct config *c, struct policy_view *caller, const char *path,
                                                 bool is_revocation)
{
        const struct config_proxy *block = proxy_block_for(c, caller, PROXY_READ, path);

        if (!block)
                block = proxy_block_for(c, caller, PROXY_WRITE, path);
        return !block && is_revocation ? proxy_block_of_caller(c, caller) : block;
}

bool proxy_mount_is_engine(const char *type, const char *accessor)
{
        static const char *const closed[] = {"", "system", "token", "identity", "cubbyhole", "agent_registry"};

        if (strncmp(type, "ns_", 3) == 0)
                type += 3;
        for (size_t i = 0; i < array_len(closed); i++)
                if (strcmp(type, closed[i]) == 0)
                        return false;
        return accessor && *accessor && strncmp(accessor, "auth_", 5) != 0;
}

bool proxy_path_is_closed(const char *path)
{
        static const char *const closed[] = {"sys", "auth", "identity", "cubbyhole"};
        size_t len = strcspn(path, "/");

        for (size_t i = 0; i < array_len(closed); i++)
                if (strlen(closed[i]) == len && memcmp(path, closed[i], len) == 0)
                        return true;
        return false;
}

bool proxy_path_needs_lookup(const char *path)
{
        for (const char *at = path; *at; at += strcspn(at, "/"), at += *at == '/')
                if (proxy_path_is_closed(at) || pattern_matches("agent-registry/*", at) ||
                    strcmp(at, "agent-registry") == 0)
                        return true;
        return false;
}

bool proxy_path_may_be_public(const char *path)
{
        static const char *const endings[] = {"ca",           "ca/pem",         "ca_chain",    "cert/+",
                                              "cert/+/raw",   "cert/+/raw/pem", "crl",         "crl/pem",
                                              "crl/der",      "crl/delta",      "crl/delta/+", "issuer/+/pem",
                                              "issuer/+/der", "issuer/+/json",  "public_key"};

        if (proxy_path_needs_lookup(path))
                return false;
        for (const char *at = strchr(path, '/'); at; at = strchr(at + 1, '/'))
                for (size_t i = 0; i < array_len(endings); i++)
                        if (pattern_matches(endings[i], at + 1))
                                return true;
        return false;
}

/* The current token's expiry does not count, because a new lease would end with it too. */
bool proxy_lease_is_fresh(const struct proxy_lease_facts *lease)
{
        if (lease->has_current_token)
                return lease->is_extendable || lease->left_usec > lease->first_usec / 3;
        return usec_min(lease->left_usec, lease->token_left_usec) > lease->first_usec / 3;
}

bool proxy_lookup_begins(struct proxy_lookups *lookups, uint64_t now_usec)
{
        if (now_usec < lookups->next_usec)
                return false;
        if (now_usec - lookups->next_usec >= LOOKUP_EVERY_USEC) /* The reads have paused. */
                lookups->in_a_row = 0;
        if (lookups->in_a_row < LOOKUP_BURST)
                lookups->in_a_row++;
        lookups->next_usec =
                now_usec + (lookups->in_a_row < LOOKUP_BURST ? PROXY_LOOKUP_APART_USEC : LOOKUP_EVERY_USEC);
        return true;
}

uint64_t proxy_rate_wait_usec(uint64_t *due_usec, double rate, uint64_t now_usec)
{
        uint64_t interval_usec, wait_usec;

        if (rate <= 0)
                return 0;
        interval_usec = rate > 1e-6 ? (uint64_t)(1e6 / rate) : USEC_PER_SEC * USEC_PER_SEC;
        wait_usec = usec_sub(*due_usec, now_usec + usec_sub(USEC_PER_SEC, interval_usec));
        if (wait_usec == 0)
                *due_usec = usec_max(*due_usec, now_usec) + interval_usec;
        return wait_usec;
}
