/*
 * agent/config/config_pattern.c: matches path patterns, and finds where one rule of a Vault policy hides another.
 *
 * Two patterns have endless paths in common, but one sample of each depth is enough: the path that has ANY wherever both leave a
 * choice. A third rule that matches the sample matches every common path of that depth.
 */
#include "agent/config/config_pattern.h"

#include <string.h>

#include "agent/config/config.h"
#include "common/buf.h"
#include "common/mem.h"

#define ANY '\1' /* No pattern contains a control character. */

/* --- one pattern --- */

static bool is_plus(const char *segment)
{
        return *segment == '+' && (segment[1] == '/' || !segment[1]);
}

static bool is_glob(const char *pattern)
{
        return *pattern && pattern[strlen(pattern) - 1] == '*';
}

/* may_go_on: the path may be continued in any way. */
static bool matches(const char *pattern, const char *path, bool may_go_on)
{
        for (bool is_start = true; *pattern; is_start = *pattern++ == '/') {
                if ((*pattern == '*' && !pattern[1]) || (may_go_on && !*path))
                        return true;
                if (is_start && is_plus(pattern)) /* It also matches the empty segment that ends a list's path. */
                        path += strcspn(path, "/");
                else if (*pattern != *path++)
                        return false;
        }
        return !*path;
}

bool pattern_matches(const char *pattern, const char *path)
{
        return matches(pattern, path, false);
}

bool pattern_matches_below(const char *pattern, const char *prefix)
{
        return matches(pattern, prefix, true);
}

char *pattern_for_vault(const char *pattern)
{
        for (const char *at = pattern; *at; at++) {
                if ((*at == '{' || *at == '}') && at[1] == *at)
                        return mem_printf("%.*s*", (int)(at + 1 - pattern), pattern);
                if (*at == '+' && at[strspn(at, "+")] == '*')
                        return mem_printf("%.*s*", (int)(at - pattern), pattern);
        }
        return mem_strdup(pattern);
}

static size_t depth_of(const char *pattern)
{
        size_t depth = 1;

        for (; *pattern; pattern++)
                depth += *pattern == '/';
        return depth;
}

/* --- two patterns --- */

struct segment {
        const char *text;
        size_t len;
        bool is_open; /* More may follow the text. */
};

static struct segment take_segment(const char **pattern)
{
        const char *text = *pattern;
        size_t len = strcspn(text, "/");
        bool is_open = is_plus(text) || (!text[len] && is_glob(text));

        *pattern += len + (text[len] == '/');
        return (struct segment){text, len - is_open, is_open || len == 0};
}

/* Return: new: a path of that depth, which both patterns match if they have any in common. */
static char *sample_of(const char *a, const char *b, size_t depth)
{
        struct buf path = BUF_INIT;

        for (size_t i = 0; i < depth; i++) {
                struct segment x = take_segment(&a), y = take_segment(&b);
                struct segment narrower = !x.is_open || (y.is_open && x.len > y.len) ? x : y;

                buf_printf(&path, "%s%.*s", i > 0 ? "/" : "", (int)narrower.len, narrower.text);
                if (narrower.is_open)
                        buf_char(&path, ANY);
        }
        return buf_take(&path);
}

bool pattern_overlaps(const char *a, const char *b)
{
        cleanup_free char *path = sample_of(a, b, depth_of(depth_of(a) > depth_of(b) ? a : b));

        return pattern_matches(a, path) && pattern_matches(b, path);
}

/* Return: new: a pattern for the common paths that the sample stands for; NULL if that needs a "*" before its end. */
static char *overlap_of(const char *a, const char *b, const char *sample)
{
        bool may_go_on = is_glob(a) && is_glob(b) && pattern_matches(a, sample) && pattern_matches(b, sample);
        char *pattern = mem_strdup(sample);

        for (char *at = pattern; (at = strchr(at, ANY));) {
                if (may_go_on && !at[1])
                        *at = '*';
                else if (at > pattern && at[-1] == '/')
                        *at = '+';
                else
                        return mem_free(pattern);
        }
        return pattern;
}

/* --- Vault's choice of a rule --- */

unsigned pattern_get(const json_t *rules, const char *pattern)
{
        return (unsigned)json_integer_value(json_object_get(rules, pattern));
}

void pattern_grant(json_t *rules, const char *pattern, unsigned capabilities)
{
        json_object_set_new_nocheck(rules, pattern, json_integer(pattern_get(rules, pattern) | capabilities));
}

static bool is_exact(const char *pattern)
{
        return !is_glob(pattern) && !strstr(pattern, "/+");
}

static size_t first_wildcard(const char *pattern)
{
        return strcspn(pattern, strstr(pattern, "/+") ? "+" : "*");
}

static size_t count_pluses(const char *pattern)
{
        size_t count = 0;

        for (; *pattern; pattern++)
                count += *pattern == '/' && is_plus(pattern + 1);
        return count;
}

/* Vault's order of priority among patterns with wildcards. */
static bool outranks(const char *a, const char *b)
{
        if (first_wildcard(a) != first_wildcard(b))
                return first_wildcard(a) > first_wildcard(b);
        if (is_glob(a) != is_glob(b))
                return is_glob(b);
        if (count_pluses(a) != count_pluses(b))
                return count_pluses(a) < count_pluses(b);
        return strlen(a) != strlen(b) ? strlen(a) > strlen(b) : strcmp(a, b) > 0;
}

/* Do the patterns agree up to the first wildcard of either? */
static bool begin_alike(const char *a, const char *b)
{
        size_t a_len = strcspn(a, "+*"), b_len = strcspn(b, "+*");

        return strncmp(a, b, a_len < b_len ? a_len : b_len) == 0;
}

bool pattern_is_preferred(const char *a, const char *b)
{
        return begin_alike(a, b) && !is_exact(b) && (is_exact(a) || outranks(a, b));
}

static bool has_exact_rule(const json_t *policy, const char *path)
{
        return is_exact(path) && json_object_get(policy, path);
}

static bool decides(json_t *policy, const char *rule, const char *path)
{
        const char *other;
        json_t *unused;

        if (!pattern_matches(rule, path))
                return false;
        if (has_exact_rule(policy, path))
                return is_exact(rule);
        json_object_foreach (policy, other, unused)
                if (pattern_matches(other, path) && outranks(other, rule))
                        return false;
        return true;
}

struct conflict {
        json_t *policy;
        const char *pattern, *other;
        unsigned capabilities; /* that the pattern grants */
};

/*
 * Return: what the other rule denies on this path. A list is matched with and without its final slash, exact rules first. Among
 * wildcards, both spellings count here, so that the result does not depend on which one a server tries first.
 */
static unsigned denied_at(const struct conflict *c, const char *path)
{
        cleanup_free char *directory = mem_printf("%s/", path);
        bool is_granted = pattern_matches(c->pattern, path);
        unsigned denied = 0;

        if (!is_granted && !pattern_matches(c->pattern, directory))
                return 0;
        if (decides(c->policy, c->other, path))
                denied = (is_granted ? ~(unsigned)CAN_LIST : 0) | (has_exact_rule(c->policy, directory) ? 0 : CAN_LIST);
        if ((is_exact(c->other) || !has_exact_rule(c->policy, path)) && decides(c->policy, c->other, directory))
                denied |= CAN_LIST;
        return denied & c->capabilities & ~pattern_get(c->policy, c->other);
}

/* Return: the depth up to which samples must be tried; 0 if there is obviously no conflict. */
static size_t sample_depth(const struct conflict *c)
{
        size_t depth = depth_of(depth_of(c->pattern) > depth_of(c->other) ? c->pattern : c->other);
        const char *rule;
        json_t *unused;

        if (!begin_alike(c->pattern, c->other) || !(c->capabilities & ~pattern_get(c->policy, c->other)))
                return 0;
        if (is_glob(c->pattern) && is_glob(c->other))
                json_object_foreach (c->policy, rule, unused)
                        depth = depth_of(rule) >= depth ? depth_of(rule) + 1 : depth;
        return depth;
}

unsigned pattern_denied_by(json_t *policy, const char *other, const char *pattern, unsigned capabilities)
{
        const struct conflict c = {policy, pattern, other, capabilities};
        unsigned denied = 0;

        for (size_t depth = sample_depth(&c); depth > 0; depth--) {
                cleanup_free char *path = sample_of(pattern, other, depth);

                denied |= denied_at(&c, path);
        }
        return denied;
}

/* --- a policy that covers the grants --- */

static void add_wider_grants(json_t *policy, const char *rule, json_t *grants)
{
        const char *pattern;
        json_t *unused;

        json_object_foreach (grants, pattern, unused)
                if (pattern_matches(pattern, rule) && (!is_glob(rule) || is_glob(pattern)))
                        pattern_grant(policy, rule, pattern_get(grants, pattern));
}

/* Adds a rule for only the paths that are in conflict. Return: false if there is none that Vault would prefer. */
static bool add_overlap(const struct conflict *c, const char *path, json_t *grants)
{
        cleanup_free char *overlap = overlap_of(c->pattern, c->other, path);

        if (!overlap)
                return false;
        if (strcmp(overlap, c->other) == 0 || is_exact(c->other)) {
                pattern_grant(c->policy, c->other, denied_at(c, path));
                return true;
        }
        if (is_exact(overlap) || outranks(overlap, c->other)) {
                pattern_grant(c->policy, overlap, denied_at(c, path));
                add_wider_grants(c->policy, overlap, grants);
        }
        return denied_at(c, path) == 0;
}

/* Return: true if the policy has changed. */
static bool resolve(const struct conflict *c, json_t *grants, json_t *widened)
{
        bool has_changed = false;

        for (size_t depth = 1, last = sample_depth(c); depth <= last; depth++) {
                cleanup_free char *path = sample_of(c->pattern, c->other, depth);

                if (denied_at(c, path) == 0)
                        continue;
                has_changed = true;
                if (add_overlap(c, path, grants))
                        continue;
                pattern_grant(widened, c->other, denied_at(c, path));
                pattern_grant(c->policy, c->other, denied_at(c, path));
        }
        return has_changed;
}

json_t *pattern_cover(json_t *policy, json_t *grants)
{
        json_t *widened = json_object(), *unused, *granted;
        const char *rule, *pattern;

        for (bool has_changed = true; has_changed;) { /* A new rule can hide a grant in its turn. */
                cleanup_json json_t *rules = json_copy(policy);

                has_changed = false;
                json_object_foreach (rules, rule, unused) {
                        add_wider_grants(policy, rule, grants);
                        json_object_foreach (grants, pattern, granted) {
                                const struct conflict c = {policy, pattern, rule,
                                                           (unsigned)json_integer_value(granted)};

                                has_changed = resolve(&c, grants, widened) || has_changed;
                        }
                }
        }
        return widened;
}
