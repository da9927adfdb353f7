/* tests/unit/support/support_relay.h: a port that leads to another one, until new connections hang there. */
#ifndef TESTS_SUPPORT_RELAY_H
#define TESTS_SUPPORT_RELAY_H

#include <stdbool.h>

struct relay;

struct relay *relay_new(unsigned to_port);           /* new, on 127.0.0.1 */
struct relay *relay_free(struct relay *r);           /* closes all; takes NULL */
unsigned relay_port(const struct relay *r);
void relay_pass(struct relay *r, unsigned more);     /* so many more connections are passed on; those after them are taken and hang */
unsigned relay_hanging(struct relay *r);             /* connections that hang or hung so far */
void relay_wait_until_closed(struct relay *r);       /* Waits until only the connections that hang are left. */
bool relay_is_hanging_peer(int fd);                  /* Is fd the client side of a connection that hangs? Any thread may call this. */

#endif
