/* agent/config/config_output.c: file and directory blocks: where a secret is written, and for whom. */
#include "agent/config/config_secret.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "agent/format/format.h"
#include "common/fs/fs.h"
#include "common/mem.h"
#include "common/secret.h"
#include "common/utf8.h"

static void read_format(struct config_reader *r, const struct hcl_node *value, void *field)
{
        cleanup_free const char **names = mem_array(formats_len, sizeof(const char *));
        int i;

        for (size_t k = 0; k < formats_len; k++)
                names[k] = formats[k]->name;
        i = config_read_choice(r, value, names, formats_len);
        if (i >= 0)
                *(const struct format **)field = formats[i];
}

void config_read_decode(struct config_reader *r, const struct hcl_node *value, void *field)
{
        *(bool *)field = config_read_choice(r, value, (const char *const[]){"base64"}, 1) == 0;
}

#define AT(field) offsetof(struct config_output, field)
#define COMMON_KEYS                                                                                                    \
        {"perms", CONFIG_KEY_BUILT, config_read_mode, AT(mode), NULL},                                                 \
                {"user", CONFIG_KEY_BUILT, config_read_user, AT(uid), NULL},                                           \
                {"group", CONFIG_KEY_BUILT, config_read_group, AT(gid), NULL},                                         \
                {"decode", CONFIG_KEY_BUILT, config_read_decode, AT(is_base64), NULL},                                 \
                {"restore", CONFIG_KEY_BUILT, config_read_bool, AT(restore), NULL},                                    \
        {                                                                                                              \
                "allow_disk", CONFIG_KEY_BUILT, config_read_bool, AT(allow_disk), NULL                                 \
        }

static const struct config_key directory_keys[] = {
        COMMON_KEYS,
        {"decode_fields", CONFIG_KEY_BUILT, config_read_list, AT(decode_fields), NULL},
        {"freeze_sets", CONFIG_KEY_BUILT, config_read_bool, AT(freeze_sets), NULL},
};
static const struct config_schema directory_schema = {directory_keys, array_len(directory_keys)};
static const struct config_key file_keys[] = {
        COMMON_KEYS,
        {"format", CONFIG_KEY_BUILT, read_format, AT(format), NULL},
        {"in_place", CONFIG_KEY_BUILT, config_read_bool, AT(in_place), NULL},
        {"field", CONFIG_KEY_BUILT, config_read_string, AT(field), NULL},
        {"password_file", CONFIG_KEY_BUILT, config_read_string, AT(password_file), NULL},
        {"alias", CONFIG_KEY_BUILT, config_read_string, AT(alias), NULL},
};
static const struct config_schema file_schema = {file_keys, array_len(file_keys)};

static bool names_group(const struct hcl_node *body)
{
        for (size_t i = 0; i < body->items_len; i++)
                if (strcmp(body->items[i]->key, "group") == 0)
                        return true;
        return false;
}

static void check_mode(struct config_reader *r, const struct hcl_node *body, const char *title, struct config_output *o,
                       bool is_public)
{
        o->has_perms = o->mode != MODE_UNSET;
        if (o->mode == MODE_UNSET) {
                o->mode = names_group(body) ? 0440 : 0400;
                if (o->is_directory)
                        o->mode |= names_group(body) ? 0110 : 0100;
        }
        if (is_public && (o->mode & 0002) != 0)
                config_error(r, body, "%s: perms %04o let every user change whom it trusts; use %s", title,
                             (unsigned)o->mode, o->is_directory ? "0555" : "0644");
        if (!is_public && (o->mode & 0007) != 0)
                config_error(r, body, "%s: perms %04o give every user access; set a group and use %s", title,
                             (unsigned)o->mode, o->is_directory ? "0550" : "0440");
        if (o->is_directory && (o->mode & 0100) == 0)
                config_error(r, body, "%s: perms %04o make a directory that cannot be entered; use 0500 or 0550", title,
                             (unsigned)o->mode);
}

/* The usual case with one system call: a regular file, or none, in a folder that thousands may share. */
static bool is_file_in_memory(struct config_reader *r, const char *path)
{
        cleanup_free char *folder = config_folder_of(path);
        int error = config_stat(&r->output_stat, path, false);
        bool is_memory;

        if (error == 0 ? !S_ISREG(r->output_stat.st.st_mode) : error != -ENOENT)
                return false;
        if (r->memory_folder && strcmp(r->memory_folder, folder) == 0)
                return true;
        if (fs_is_memory(folder, &is_memory) < 0 || !is_memory)
                return false;
        mem_free(r->memory_folder);
        r->memory_folder = mem_strdup(folder);
        return true;
}

static void check_memory(struct config_reader *r, const struct hcl_node *body, const char *title,
                         const struct config_output *o)
{
        bool is_memory = true;
        int found;

        if (is_file_in_memory(r, o->path))
                return;
        if (fs_is_device(o->path)) /* /dev is a tmpfs */
                config_error(r, body, "%s is a device and would be replaced; specify a regular file", title);
        if (o->allow_disk)
                return;
        found = fs_is_memory(o->path, &is_memory);
        if (found < 0)
                config_error(r, body, "%s: checking its file system failed: %s; make the directory accessible", title,
                             strerror(-found));
        else if (!is_memory)
                config_error(r, body,
                             "%s is not on tmpfs or ramfs; move it below /run, or set allow_disk = true in its block",
                             title);
}

/* A file that cannot be used yet is no error: what it protects is written once it can. */
static void check_password(struct config_reader *r, const struct hcl_node *at, const char *title, const char *path)
{
        cleanup_secret struct secret *password = NULL;
        cleanup_free char *error = NULL;
        bool has_mark;

        if (format_read_password(path, &password, &has_mark, &error) < 0) {
                config_warn(r, at, "%s: %s; nothing is written until that is corrected", title, error);
                return;
        }
        if (has_mark)
                config_warn(
                        r, at,
                        "%s: password_file \"%s\" begins with a byte order mark, which the agent skips, but another "
                        "reader may take as part of the password; save it without one",
                        title, path);
        if (utf8_chars(secret_bytes(password), secret_len(password)) != secret_len(password))
                config_warn(r, at,
                            "%s: the password in password_file \"%s\" has non-ASCII characters, which Java rejects; "
                            "use only ASCII",
                            title, path);
}

/* One of the keys that belong to few formats. */
static void check_setting(struct config_reader *r, const struct hcl_node *body, const char *title, const char *key,
                          const char *value, bool is_taken, const struct format *format)
{
        if (is_taken && (!value || !*value))
                config_error(r, body, "%s: format \"%s\" needs %s; add %s = \"...\"", title, format->name, key, key);
        else if (!is_taken && value)
                config_error(r, config_member(body, key), "%s: format \"%s\" does not use %s; remove it", title,
                             format->name, key);
}

static void check_format(struct config_reader *r, const struct hcl_node *body, const char *title,
                         const struct config_output *o, const struct spec *spec)
{
        const struct format *f = o->format;
        const char *misfit = spec->certificate ? f->not_for_certificates : f->not_for_secrets;

        if (misfit && !(spec->bundle && f == &format_pem))
                config_error(r, body, "%s: format \"%s\" %s", title, f->name, misfit);
        check_setting(r, body, title, "field", o->field, f->takes_field, f);
        if (f != &format_truststore)
                check_setting(r, body, title, "password_file", o->password_file, f->takes_password_file, f);
        if (f == &format_truststore && o->alias)
                config_error(r, config_member(body, "alias"),
                             "%s: a truststore names each certificate by its fingerprint; remove alias", title);
        else if (!f->takes_alias)
                check_setting(r, body, title, "alias", o->alias, false, f);
        config_check_key_access(r, body, "password_file", o->password_file);
        if (o->password_file && f->takes_password_file &&
            config_check_path(r, o->where, "password_file", o->password_file) && r->depth == CONFIG_FULL)
                check_password(r, config_member(body, "password_file"), title, o->password_file);
}

static void check_decode(struct config_reader *r, const struct hcl_node *body, const char *title,
                         const struct config_output *o, const struct spec *spec)
{
        const struct hcl_node *decode = config_member(body, "decode"), *fields = config_member(body, "decode_fields");

        if (o->is_base64 && (spec->certificate || spec->bundle))
                config_error(r, decode, "%s: certificates are not decoded; remove decode", title);
        else if (o->is_base64 && !o->is_directory && o->format != &format_raw)
                config_error(r, decode, "%s: format \"%s\" does not use decode; remove it, or use format \"raw\"",
                             title, o->format->name);
        if (o->decode_fields && decode == body)
                config_error(r, fields, "%s: decode_fields needs decode; add decode = \"base64\"", title);
        else if (o->is_directory && fields->type == HCL_LIST && fields->items_len == 0)
                config_error(r, fields, "%s: decode_fields is empty; list the fields, or remove it to decode them all",
                             title);
}

static const struct format *default_format(const struct config_secret *s, bool is_directory)
{
        if (s->spec.certificate)
                return is_directory ? &format_pem_directory : &format_pem;
        if (is_directory)
                return &format_fields;
        return s->spec.bundle ? &format_pem : &format_json;
}

static void read_output(struct config_reader *r, const char *label, const struct hcl_node *body,
                        struct config_secret *s, bool is_directory)
{
        struct config_output o = {.is_directory = is_directory,
                                  .format = default_format(s, is_directory),
                                  .uid = (uid_t)-1,
                                  .gid = (gid_t)-1,
                                  .mode = MODE_UNSET,
                                  .restore = true};
        const char *word = is_directory ? "directory" : "file";
        cleanup_free char *title = NULL;

        if (!label || !*label) {
                config_error(r, body, "the %s has no path; write %s \"/run/...\" { ... }", word, word);
                return;
        }
        title = mem_printf("%s \"%s\"", word, label);
        o.path = mem_strdup(label);
        o.where = config_where(body);
        config_read_members(r, body, is_directory ? &directory_schema : &file_schema, title, &o);
        if (s->spec.bundle && o.format == &format_pkcs12)
                o.format = &format_truststore;
        check_mode(r, body, title, &o, s->spec.bundle);
        check_format(r, body, title, &o, &s->spec);
        check_decode(r, body, title, &o, &s->spec);
        if (config_check_path(r, o.where, word, o.path) && r->depth == CONFIG_FULL)
                check_memory(r, body, title, &o);
        if (config_overwrites(o.path, false, o.password_file))
                config_error(r, body, "%s would overwrite its password_file; give each a path of its own", title);
        config_check_own_file(r, o.where, o.path, false);
        config_claim(r, is_directory ? CLAIM_FOLDER : CLAIM_FILE, o.path, word, o.where);
        s->outputs = mem_resize(s->outputs, s->outputs_len + 1, sizeof(*s->outputs));
        s->outputs[s->outputs_len++] = o;
}

static void on_file(struct config_reader *r, const char *label, const struct hcl_node *body, void *secret)
{
        read_output(r, label, body, secret, false);
}

static void on_directory(struct config_reader *r, const char *label, const struct hcl_node *body, void *secret)
{
        read_output(r, label, body, secret, true);
}

/**
 * config_read_file() - reads file blocks
 * @r: collects findings; the file system is looked at with CONFIG_FULL alone
 * @value: the node of a key "file"
 * @secret: the struct config_secret; each block is added to its outputs
 */
void config_read_file(struct config_reader *r, const struct hcl_node *value, void *secret)
{
        config_each_body(r, value, true, NULL, on_file, secret);
}

/**
 * config_read_directory() - reads directory blocks
 * @r: collects findings; the file system is looked at with CONFIG_FULL alone
 * @value: the node of a key "directory"
 * @secret: the struct config_secret; each block is added to its outputs
 */
void config_read_directory(struct config_reader *r, const struct hcl_node *value, void *secret)
{
        config_each_body(r, value, true, NULL, on_directory, secret);
}
