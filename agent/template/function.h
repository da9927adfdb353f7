/* agent/template/function.h: what a template may call. One table; each file function_*.c holds some of them. */
#ifndef AGENT_TEMPLATE_FUNCTION_H
#define AGENT_TEMPLATE_FUNCTION_H

#include "agent/template/run.h"
#include "agent/template/value.h"

/*
 * parameters: one letter each, as Go would type them: s string, i int, b bool, a anything, l []string, L []interface{}, m map of anything,
 * f float64, t time.Time, v a value as it is (of Go's own functions; nothing counts as nothing). A star behind the last: any number of those, or none.
 * A caller finds args checked against it.
 */
struct function {
        const char *name, *parameters;
        struct value (*call)(struct run *r, struct value *args, size_t len);
};

struct function_table {
        const struct function *items;
        size_t len;
};

const struct function *function_find(struct text name); /* NULL: there is none */
const char *function_advice(struct text name); /* what to do without one that others have, or that is near; static */

size_t function_count(void);
const struct function *function_at(size_t i);
bool function_is_denied_by(const struct function *f, const char *entry); /* entry: a name or glob of function_denylist */
bool function_matches_unsupported(const char *entry);                    /* a function that only Vault Agent has */

/* Go's own that evaluate their arguments one by one: marked by no call. */
bool function_is_and(const struct function *f);
bool function_is_or(const struct function *f);

#define FUNCTION(name) struct value name(struct run *r, struct value *a, size_t len)

FUNCTION(function_not);
FUNCTION(function_eq);
FUNCTION(function_ne);
FUNCTION(function_lt);
FUNCTION(function_le);
FUNCTION(function_gt);
FUNCTION(function_ge);
FUNCTION(function_len);
FUNCTION(function_index);
FUNCTION(function_slice);
FUNCTION(function_print);
FUNCTION(function_println);
FUNCTION(function_printf);
FUNCTION(function_html);
FUNCTION(function_js);
FUNCTION(function_urlquery);

FUNCTION(function_to_lower);
FUNCTION(function_to_upper);
FUNCTION(function_to_title);
FUNCTION(function_trim);
FUNCTION(function_trim_space);
FUNCTION(function_trim_prefix);
FUNCTION(function_trim_suffix);
FUNCTION(function_replace_all);
FUNCTION(function_indent);
FUNCTION(function_split);
FUNCTION(function_split_to_map);
FUNCTION(function_join);
struct value function_split_exactly(struct run *r, struct text t, struct text separator); /* `split` without its trimming */

FUNCTION(function_regex_match);
FUNCTION(function_regex_replace_all);
FUNCTION(function_sprig_regex_match);
FUNCTION(function_sprig_regex_replace_all);
FUNCTION(function_sprig_regex_replace_all_literal);
FUNCTION(function_sprig_regex_find);
FUNCTION(function_sprig_regex_find_all);

FUNCTION(function_base64_encode);
FUNCTION(function_base64_decode);
FUNCTION(function_base64_url_encode);
FUNCTION(function_base64_url_decode);
FUNCTION(function_sha256);
FUNCTION(function_sha1);
FUNCTION(function_md5);
FUNCTION(function_hmac_sha256);
FUNCTION(function_parse_bool);
FUNCTION(function_parse_int);
FUNCTION(function_parse_uint);
FUNCTION(function_parse_float);
FUNCTION(function_parse_json);
FUNCTION(function_to_json);
FUNCTION(function_to_json_pretty);
FUNCTION(function_to_unescaped_json);
FUNCTION(function_to_unescaped_json_pretty);
FUNCTION(function_to_yaml);
FUNCTION(function_to_toml);

FUNCTION(function_contains);
FUNCTION(function_contains_all);
FUNCTION(function_contains_any);
FUNCTION(function_contains_none);
FUNCTION(function_contains_not_all);
FUNCTION(function_in_list);
FUNCTION(function_loop);
FUNCTION(function_explode_map);
FUNCTION(function_merge_map);
FUNCTION(function_merge_map_with_override);
FUNCTION(function_scratch);

FUNCTION(function_add);
FUNCTION(function_subtract);
FUNCTION(function_multiply);
FUNCTION(function_divide);
FUNCTION(function_modulo);
FUNCTION(function_minimum);
FUNCTION(function_maximum);

FUNCTION(function_secret);
FUNCTION(function_optional_secret);
FUNCTION(function_secrets);
FUNCTION(function_pki_cert);
FUNCTION(function_file);
FUNCTION(function_env);
FUNCTION(function_env_or_default);
FUNCTION(function_must_env);
FUNCTION(function_timestamp);
FUNCTION(function_sockaddr);
FUNCTION(function_write_to_file);
FUNCTION(function_execute_template);

/* The methods of `scratch`: NULL where there is none of that name. */
const struct function *function_scratch_method(struct text name);
/* The methods of a date, likewise. Each finds its date after its arguments, in a[len]. */
const struct function *function_time_method(struct text name);

#endif
