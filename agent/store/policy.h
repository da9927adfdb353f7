/* agent/store/policy.h: which peer may read which secret: deny by default, the kernel's word alone. Pure but for unit look-ups. */
#ifndef AGENT_POLICY_H
#define AGENT_POLICY_H

#include <stdbool.h>

struct config;
struct config_allow;
struct config_proxy;
struct config_secret;
struct peer;
struct rights;

bool policy_may_read(const struct config_secret *s,
                     const struct peer *p); /* any allow block of which all that is set holds */

/* The same for many secrets and one peer, whose unit is then looked up once. All zero but for peer; policy_view_done() it. */
struct policy_view {
        const struct peer *peer;
        bool looked_up;
        char *unit; /* NULL: none */
};
bool policy_view_matches(struct policy_view *v, const struct config_allow *rule);
bool policy_view_may_read(struct policy_view *v, const struct config_secret *s);
/* before: of a version that was made for other parameters: then only those that it allows too. NULL: no such thing. */
bool policy_view_may_have(struct policy_view *v, const struct config_secret *s, const struct rights *before);
bool policy_view_may_use(struct policy_view *v, const struct config_proxy *proxy);
bool policy_view_uses_proxy(struct policy_view *v, const struct config *c); /* Does any proxy block allow the peer? */
void policy_view_done(struct policy_view *v);

char *policy_unit(const struct peer *p); /* new: its system unit; NULL: none, or none that can be told */
bool policy_has_rule(const struct config *c, const struct peer *p); /* may it read any secret, or use the proxy? */

bool policy_is_operator(const struct config *c,
                        const struct peer *p); /* root, the agent's own uid, the operators' group */

#endif
