/* agent/config/config_overlap.c: compares what each proxy rule grants with what Vault would allow a token with the caller's rules. */
#include "agent/config/config_overlap.h"

#include <string.h>

#include "agent/config/config_pattern.h"
#include "agent/config/config_proxy_rules.h"
#include "agent/config/config_read.h"
#include "common/buf.h"
#include "common/mem.h"

/* Does every caller that matches a also match b? */
static bool implies(const struct config_allow *a, const struct config_allow *b)
{
        return (!b->has_uid || (a->has_uid && a->uid == b->uid)) && (!b->has_gid || (a->has_gid && a->gid == b->gid)) &&
               (!b->unit || (a->unit && strcmp(a->unit, b->unit) == 0));
}

static bool admits(const struct config_proxy *block, const struct config_allow *caller)
{
        for (size_t i = 0; i < block->allow_len; i++)
                if (implies(caller, &block->allow[i]))
                        return true;
        return false;
}

/* Return: new: the rules of every block that admits the caller; with NULL, of all blocks. */
static json_t *rules_of(const struct config *c, const struct config_allow *caller)
{
        json_t *rules = json_object();

        for (size_t i = 0; i < c->proxies_len; i++) {
                const struct config_proxy *block = &c->proxies[i];

                for (size_t k = 0; k < block->paths_len && (!caller || admits(block, caller)); k++)
                        pattern_grant(rules, block->paths[k].pattern, block->paths[k].capabilities);
        }
        return rules;
}

/* Warnings are the keys of an object, so that one that applies to several callers appears once. Steals the text. */
static void note(json_t *warnings, const struct config_proxy *block, char *text)
{
        if (!json_object_get(warnings, text))
                json_object_set_new_nocheck(warnings, text, json_string_nocheck(block->where));
        mem_free(text);
}

/* Return: what the caller's rules with the pattern `wide` still grant where the pattern `narrow` matches too. */
static unsigned granted_despite(const struct config *c, const struct config_allow *caller, const char *wide,
                                const char *narrow)
{
        unsigned granted = 0;

        for (size_t i = 0; i < c->proxies_len; i++)
                if (admits(&c->proxies[i], caller))
                        granted |= config_rule_grants_despite(&c->proxies[i], wide, narrow);
        return granted;
}

static void check_hidden(json_t *warnings, const struct config *c, const struct config_proxy *block,
                         const struct config_allow *caller, json_t *rules, const char *pattern)
{
        const char *other;
        json_t *unused;

        json_object_foreach (rules, other, unused) {
                unsigned denied = pattern_denied_by(rules, other, pattern, pattern_get(rules, pattern));
                cleanup_buf struct buf names = BUF_INIT;

                if (denied)
                        denied &= granted_despite(c, caller, pattern, other);
                for (size_t i = 0; i < CAPABILITIES; i++)
                        if (denied >> i & 1)
                                buf_printf(&names, "%s%s", names.len ? ", " : "", config_capabilities[i]);
                if (denied)
                        note(warnings, block,
                             mem_printf(
                                     "path \"%.100s\" does not restrict path \"%.100s\" as it would in a Vault policy, "
                                     "because these rules add up; make the paths disjoint, or add %s to the first",
                                     other, pattern, names.data));
        }
}

/* Return: borrowed: a rule of another caller that puts "create" on some of these paths into the agent's policy; NULL if none does. */
static const char *find_creator(json_t *all, const json_t *own, const char *pattern)
{
        const char *other;
        json_t *unused;

        json_object_foreach (all, other, unused)
                if (pattern_get(all, other) & ~pattern_get(own, other) & CAN_CREATE && pattern_overlaps(pattern, other))
                        return other;
        return NULL;
}

/* Only Vault knows whether a write creates or updates. A lone "update" is the usual rule for an action, such as encryption. */
static void check_write(json_t *warnings, const struct config_proxy *block, json_t *all, const json_t *own,
                        const char *pattern)
{
        unsigned writes = pattern_get(own, pattern) & (CAN_CREATE | CAN_UPDATE);
        const char *creator = writes == CAN_UPDATE ? find_creator(all, own, pattern) : NULL;

        if (writes == CAN_CREATE)
                note(warnings, block,
                     mem_printf(
                             "path \"%.100s\": create also permits overwriting if the agent's Vault policy has update "
                             "there; keep update out of that policy, or add it to this rule",
                             pattern));
        else if (creator)
                note(warnings, block,
                     mem_printf("path \"%.100s\": update also permits creating, because another block's path "
                                "\"%.100s\" puts "
                                "create into the agent's Vault policy; make the paths disjoint, or add create to this "
                                "rule",
                                pattern, creator));
}

static void check_caller(json_t *warnings, const struct config *c, const struct config_proxy *block,
                         const struct config_allow *caller, json_t *all)
{
        cleanup_json json_t *own = rules_of(c, caller);
        const char *pattern;
        json_t *unused;

        json_object_foreach (own, pattern, unused) {
                cleanup_free char *printed = pattern_for_vault(pattern);

                if (strcmp(printed, pattern) != 0)
                        note(warnings, block,
                             mem_printf("path \"%.100s\": the proxy takes {{, }} and a + before * literally, which a "
                                        "Vault policy "
                                        "cannot, so the printed policy has \"%.100s\"; write the path without them",
                                        pattern, printed));
                check_hidden(warnings, c, block, caller, own, pattern);
                check_write(warnings, block, all, own, pattern);
        }
}

/* Checking a set of rules takes quadratic time, and a group that many blocks name has the same large set in each. */
static bool add_if_new(json_t *checked, const struct config *c, const struct config_allow *caller)
{
        cleanup_buf struct buf blocks = BUF_INIT;

        for (size_t i = 0; i < c->proxies_len; i++)
                if (admits(&c->proxies[i], caller))
                        buf_printf(&blocks, "%zu ", i);
        if (json_object_get(checked, buf_text(&blocks)))
                return false;
        json_object_set_new_nocheck(checked, buf_text(&blocks), json_true());
        return true;
}

void config_warn_of_overlaps(struct config_reader *r, const struct config *c)
{
        cleanup_json json_t *warnings = json_object(), *all = rules_of(c, NULL), *checked = json_object();
        const char *text;
        json_t *where;

        for (size_t i = 0; i < c->proxies_len; i++) {
                for (size_t k = 0; k < c->proxies[i].allow_len; k++) {
                        const struct config_allow *caller = &c->proxies[i].allow[k];

                        if (add_if_new(checked, c, caller))
                                check_caller(warnings, c, &c->proxies[i], caller, all);
                }
        }
        json_object_foreach (warnings, text, where)
                config_warn_at(r, json_string_value(where), "%s", text);
}
