/* common/sys/sdjob.h: what the service manager is about to do with our unit. */
#ifndef COMMON_SDJOB_H
#define COMMON_SDJOB_H

#include <stdbool.h>

/* We were told to end: is that no stop, but a restart? Asks over the system bus, a second at most; false where nobody tells. */
bool sdjob_is_restart(void);

#endif
