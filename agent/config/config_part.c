/* agent/config/config_part.c: the data of the outputs' parts, as the configuration holds it. */
#include "agent/config/config_part.h"

#include "common/mem.h"

void config_parts_new(struct config *c)
{
        c->parts = mem_array(config_parts_len, sizeof(void *));
        for (size_t i = 0; i < config_parts_len; i++)
                if (config_part_at(i))
                        c->parts[i] = mem_new(config_part_at(i)->size);
}

void config_parts_free(struct config *c)
{
        for (size_t i = 0; i < config_parts_len; i++) {
                if (!config_part_at(i))
                        continue;
                config_part_at(i)->done(c->parts[i]);
                mem_free(c->parts[i]);
        }
        mem_free(c->parts);
}

void config_parts_check(struct config_reader *r)
{
        for (size_t i = 0; i < config_parts_len; i++)
                if (config_part_at(i) && config_part_at(i)->check)
                        config_part_at(i)->check(r, r->config->parts[i]);
}

void config_parts_checked(struct config *c)
{
        for (size_t i = 0; i < config_parts_len; i++)
                if (config_part_at(i) && config_part_at(i)->checked)
                        config_part_at(i)->checked(c->parts[i]);
}

void *config_part(const struct config *c, const struct config_part *part)
{
        size_t i = 0;

        while (config_part_at(i) != part)
                i++;
        return c->parts[i];
}
