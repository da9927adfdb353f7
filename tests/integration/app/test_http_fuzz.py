"""Some seconds of tests/lib/clients/connections.py on each run: a seed that never changes, and one that nobody has seen before."""

import random

import connections

SECONDS = 10


def test_connections_of_any_kind_leave_nothing_behind(stand):
    """Each failure names its seed; what is printed here names the seed of a daemon that died in silence."""
    new = random.SystemRandom().randrange(1 << 32)
    print(f"FUZZ_SEED={new}")
    stand.start(connections.CALM)
    print(connections.fuzz(stand, SECONDS, [1, new]))
