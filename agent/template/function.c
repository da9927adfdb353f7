/* agent/template/function.c: the table of what a template may call, and advice on what it may not. */
#include "agent/template/function.h"

#include <fnmatch.h>
#include <string.h>

#include "agent/template/sprig.h"
#include "common/mem.h"
#include "common/parse.h"

/* clang-format off */
static const struct function functions[] = {
        /* Go's own */
        {"and", "vv*", NULL},
        {"or", "vv*", NULL},
        {"not", "v", function_not},
        {"eq", "vv*", function_eq},
        {"ne", "vv", function_ne},
        {"lt", "vv", function_lt},
        {"le", "vv", function_le},
        {"gt", "vv", function_gt},
        {"ge", "vv", function_ge},
        {"len", "v", function_len},
        {"index", "vv*", function_index},
        {"slice", "vv*", function_slice},
        {"print", "a*", function_print},
        {"println", "a*", function_println},
        {"printf", "sa*", function_printf},
        {"html", "a*", function_html},
        {"js", "a*", function_js},
        {"urlquery", "a*", function_urlquery},
        /* what is asked of the world */
        {"secret", "s*", function_secret},
        {"optionalSecret", "s", function_optional_secret},
        {"secrets", "s", function_secrets},
        {"pkiCert", "s*", function_pki_cert},
        {"file", "s", function_file},
        {"env", "s", function_env},
        {"envOrDefault", "ss", function_env_or_default},
        {"mustEnv", "s", function_must_env},
        {"timestamp", "s*", function_timestamp},
        {"sockaddr", "s*", function_sockaddr},
        {"writeToFile", "sssss*", function_write_to_file},
        /* texts */
        {"toLower", "s", function_to_lower},
        {"toUpper", "s", function_to_upper},
        {"toTitle", "s", function_to_title},
        {"trim", "ss", function_trim},
        {"trimSpace", "s", function_trim_space},
        {"trimPrefix", "ss", function_trim_prefix},
        {"trimSuffix", "ss", function_trim_suffix},
        {"replaceAll", "sss", function_replace_all},
        {"indent", "is", function_indent},
        {"split", "ss", function_split},
        {"splitToMap", "sss", function_split_to_map},
        {"join", "sl", function_join},
        {"regexMatch", "ss", function_regex_match},
        {"regexReplaceAll", "sss", function_regex_replace_all},
        {"executeTemplate", "sa*", function_execute_template},
        /* encodings */
        {"base64Encode", "s", function_base64_encode},
        {"base64Decode", "s", function_base64_decode},
        {"base64URLEncode", "s", function_base64_url_encode},
        {"base64URLDecode", "s", function_base64_url_decode},
        {"sha256Hex", "s", function_sha256},
        {"sha1Hex", "s", function_sha1},
        {"md5sum", "s", function_md5},
        {"hmacSHA256Hex", "ss", function_hmac_sha256},
        {"parseBool", "s", function_parse_bool},
        {"parseInt", "s", function_parse_int},
        {"parseUint", "s", function_parse_uint},
        {"parseFloat", "s", function_parse_float},
        {"parseJSON", "s", function_parse_json},
        {"toJSON", "a", function_to_json},
        {"toJSONPretty", "a", function_to_json_pretty},
        {"toUnescapedJSON", "a", function_to_unescaped_json},
        {"toUnescapedJSONPretty", "a", function_to_unescaped_json_pretty},
        {"toYAML", "a", function_to_yaml},
        {"toTOML", "a", function_to_toml},
        /* lists and maps */
        {"contains", "aa", function_contains},
        {"containsAll", "La", function_contains_all},
        {"containsAny", "La", function_contains_any},
        {"containsNone", "La", function_contains_none},
        {"containsNotAll", "La", function_contains_not_all},
        {"in", "aa", function_in_list},
        {"loop", "a*", function_loop},
        {"explodeMap", "m", function_explode_map},
        {"mergeMap", "mm", function_merge_map},
        {"mergeMapWithOverride", "mm", function_merge_map_with_override},
        {"scratch", "", function_scratch},
        /* numbers */
        {"add", "aa", function_add},
        {"subtract", "aa", function_subtract},
        {"multiply", "aa", function_multiply},
        {"divide", "aa", function_divide},
        {"modulo", "aa", function_modulo},
        {"minimum", "aa", function_minimum},
        {"maximum", "aa", function_maximum},
};

/* What the reference has, and this has not. A star: all that begin so. */
static const struct {
        const char *name, *advice;
} missing[] = {
        {"parseYAML", "keep the document as JSON and use parseJSON"},
        {"plugin", "templates cannot run programs; write the program's input with writeToFile, and run it as the template's command"},
        {"call", "function values are not supported; call the function by name"},
        {"spew_*", "it is for debugging; use toJSONPretty"},
        {"sprig_now", "Vault Agent does not have it either; use timestamp, and sprig_toDate if you need a date"},
        {"sprig_date*", "Vault Agent does not have it either; use a date's Format method, or sprig_mustDateModify"},
        {"sprig_*", "TEMPLATES.md lists the supported Sprig functions"},
        {"nomad*", "Nomad is not supported; keep the value in a secret, or in the environment"},
        {"caLeaf", "Consul is not supported; use pkiCert"},
        {"caRoots", "Consul is not supported; use secret \"pki/cert/ca\""},
        {"key", "Consul is not supported; keep the value in Vault's KV engine and use secret"},
        {"keyExists*", "Consul is not supported; keep the value in Vault's KV engine and use secret"},
        {"keyOrDefault", "Consul is not supported; keep the value in Vault's KV engine and use secret"},
        {"ls", "Consul is not supported; keep the values in Vault's KV engine and use secrets"},
        {"safeLs", "Consul is not supported; keep the values in Vault's KV engine and use secrets"},
        {"tree", "Consul is not supported; keep the values in Vault's KV engine and use secrets"},
        {"safeTree", "Consul is not supported; keep the values in Vault's KV engine and use secrets"},
        {"service*", "Consul is not supported; write the address, or keep it in a secret"},
        {"node*", "Consul is not supported; write the address, or keep it in a secret"},
        {"connect", "Consul is not supported; write the address, or keep it in a secret"},
        {"datacenters", "Consul is not supported; write the name, or keep it in a secret"},
        {"partitions", "Consul is not supported; write the name, or keep it in a secret"},
        {"peerings", "Consul is not supported; write the name, or keep it in a secret"},
        {"exportedServices", "Consul is not supported; write the address, or keep it in a secret"},
        {"by*", "it groups Consul results, and Consul is not supported"},
        {"explode", "it is for Consul results; explodeMap does the same for a secret"},
};
/* clang-format on */

static const struct function_table own_functions = {functions, array_len(functions)};
static const struct function_table *const tables[] = {
        &own_functions,        &sprig_text_functions, &sprig_collection_functions,
        &sprig_math_functions, &sprig_date_functions, &sprig_url_functions};

const struct function *function_find(struct text name)
{
        for (size_t t = 0; t < array_len(tables); t++)
                for (size_t i = 0; i < tables[t]->len; i++)
                        if (text_is(name, tables[t]->items[i].name))
                                return &tables[t]->items[i];
        return NULL;
}

static bool matches(struct text name, const char *pattern)
{
        size_t len = strlen(pattern);

        if (len && pattern[len - 1] == '*')
                return name.len >= len - 1 && memcmp(name.p, pattern, len - 1) == 0;
        return text_is(name, pattern);
}

size_t function_count(void)
{
        size_t count = 0;

        for (size_t t = 0; t < array_len(tables); t++)
                count += tables[t]->len;
        return count;
}

const struct function *function_at(size_t i)
{
        size_t t = 0;

        while (t + 1 < array_len(tables) && i >= tables[t]->len)
                i -= tables[t++]->len;
        return &tables[t]->items[i];
}

/* Go's built-in functions precede "secret". */
static bool is_built_in(const struct function *f)
{
        const struct function *at = functions;

        while (at != f && at->call != function_secret)
                at++;
        return at->call != function_secret;
}

/* Return: the function whose access f also gives, or f's own name. Denying that function denies f. */
static const char *base_name(const struct function *f)
{
        if (f->call == function_optional_secret)
                return "secret";
        if (f->call == function_env_or_default || f->call == function_must_env)
                return "env";
        return f->name;
}

/* As in Vault Agent, a glob leaves Go's built-in functions alone: "*" does not deny eq or printf. */
bool function_is_denied_by(const struct function *f, const char *entry)
{
        return strcmp(entry, f->name) == 0 ||
               (!is_built_in(f) && (fnmatch(entry, f->name, 0) == 0 || fnmatch(entry, base_name(f), 0) == 0));
}

bool function_matches_unsupported(const char *entry)
{
        for (size_t i = 0; i < array_len(missing); i++)
                if (matches((struct text){entry, strlen(entry)}, missing[i].name) ||
                    fnmatch(entry, missing[i].name, 0) == 0)
                        return true;
        return false;
}

/* "did you mean ...?" for each function there is: static texts, so that advice need not be freed. */
static const char *nearest(struct text name)
{
        static char advice[80];
        const char *names[array_len(functions)], *near;
        char *word = mem_strndup(name.p, name.len);

        for (size_t i = 0; i < array_len(functions); i++)
                names[i] = functions[i].name;
        near = parse_nearest(word, names, array_len(names));
        mem_free(word);
        if (!near)
                return "TEMPLATES.md lists the supported functions";
        strcpy(stpcpy(stpcpy(advice, "did you mean "), near), "?");
        return advice;
}

const char *function_advice(struct text name)
{
        for (size_t i = 0; i < array_len(missing); i++)
                if (matches(name, missing[i].name))
                        return missing[i].advice;
        return nearest(name);
}

bool function_is_and(const struct function *f)
{
        return !f->call && f->name[0] == 'a';
}

bool function_is_or(const struct function *f)
{
        return !f->call && f->name[0] == 'o';
}
