/* agent/keeper/keepers_wanted.c: what outputs want: the configured secret that is made for it, or one of its own. */
#include <string.h>

#include "agent/keeper/keeper_adopt.h"
#include "common/digest.h"
#include "common/mem.h"

#define NAME_HASH_LEN 8 /* hex digits: of the parameters, where several secrets have one path */
#define GRACE_USEC    (30 * USEC_PER_SEC)
#define BURST_LEAST   3

/* Return: the block for an identity; NULL. The index is built on first use, because 10,000 identities take two megabytes. */
static struct store_secret *find_block(struct keepers *all, const char *identity)
{
        const struct config *config = all->config;
        const char *name;

        for (size_t i = all->blocks ? 0 : config->secrets_len; i-- > 0;) { /* Of equal blocks, the first counts. */
                cleanup_free char *each = spec_identity(&config->secrets[i].spec);

                all->blocks = all->blocks ? all->blocks : json_object();
                json_object_set_new_nocheck(all->blocks, each, json_string(config->secrets[i].name));
        }
        name = json_str(all->blocks, identity);
        return name ? store_find(all->ctx.store, name) : NULL;
}

/* Return: is a secret of that name there? *ret_same: the one that is made for spec, too; NULL */
static bool is_taken(const struct keepers *all, const char *name, const struct spec *spec,
                     struct store_secret **ret_same)
{
        struct store_secret *s = store_find(all->ctx.store, name);

        *ret_same = s && spec_same(&store_config(s)->spec, spec) ? s : NULL;
        return s != NULL;
}

/* new: its path; with a hash where that says not all of it, or could be a block's name. ret_same: as above */
static char *name_of(const struct keepers *all, const struct spec *spec, const char *identity,
                     struct store_secret **ret_same)
{
        char *path = mem_printf("%s%s", spec->path, spec->list ? "/" : ""), *name;
        char hex[DIGEST_HEX_LEN + 1];

        *ret_same = NULL;
        if (!spec->parameters && !spec->optional && strchr(path, '/') &&
            (!is_taken(all, path, spec, ret_same) || *ret_same))
                return path;
        digest_hex(identity, hex);
        name = mem_printf("%s#%.*s", path, NAME_HASH_LEN, hex);
        mem_free(path);
        (void)is_taken(all, name, spec, ret_same);
        return name;
}

/* All secrets of one path share a budget (rule 5): each of them gets its first version at once. */
static unsigned burst_of(const struct keepers *all, const char *path)
{
        unsigned burst = BURST_LEAST;

        for (const struct store_secret *s = store_next_at(all->ctx.store, path, NULL); s && burst < MINT_BURST_MAX;
             s = store_next_at(all->ctx.store, path, s))
                burst++;
        return burst;
}

/* Steals name. */
static struct config_secret *config_of(const struct keepers *all, const struct spec *spec, char *name)
{
        struct config_secret *cfg = mem_new(sizeof(*cfg));
        struct spec *copy = spec_copy(spec);

        *cfg = (struct config_secret){.name = name,
                                      .spec = *copy,
                                      .grace_usec = GRACE_USEC,
                                      .refresh_usec = all->wanted_refresh_usec,
                                      .verify_usec = USEC_NEVER,
                                      .mint_burst = burst_of(all, spec->path)};
        mem_free(copy);
        return cfg;
}

struct store_secret *keepers_resolve(struct keepers *all, const struct spec *spec, struct store_secret **ret_successor)
{
        cleanup_free char *identity = spec_identity(spec), *name = NULL;
        struct store_secret *block = find_block(all, identity), *implicit = NULL;
        struct config_secret *cfg;
        struct keeper *k;

        if (block)
                ((struct keeper *)store_tag(block))->in_template = true;
        if (!block || !store_usable(block))
                name = name_of(all, spec, identity, &implicit);
        if (block && !(implicit && store_usable(implicit)))
                return block;
        *ret_successor = block;
        if (implicit)
                return implicit;
        cfg = config_of(all, spec, mem_strdup(name));
        k = keeper_adopt(all, cfg->name, cfg);
        k->wanted = cfg;
        k->in_template = true;
        if (all->begun) /* Its first dependent wakes it. */
                vault_link_hurry(all->ctx.link, all->nothing_valid > 0);
        return k->secret;
}

void keepers_refresh_implicit(struct keepers *all, uint64_t refresh_usec)
{
        if (all->wanted_refresh_usec == refresh_usec)
                return;
        all->wanted_refresh_usec = refresh_usec;
        for (struct keeper *k = all->first; k; k = k->next) {
                if (!k->wanted)
                        continue;
                k->wanted->refresh_usec = k->life.config.refresh_usec = refresh_usec;
                life_reconfigured(&k->life, keeper_now());
                loop_timer_in(k->timer, 0);
        }
}

const char *keepers_trouble(const struct store_secret *s, unsigned *ret_tries)
{
        const struct keeper *k = store_tag(s);

        *ret_tries = k->life.mint_backoff.failures;
        return k->error;
}
