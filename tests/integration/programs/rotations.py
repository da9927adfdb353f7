"""Rotations of a PoolFixture's user that differ from a plain `leasekeeper rotate`: scheduled ones, and those to a broken user."""

import contextlib

from servers import wait_until

# The agent replaces such a lease about 20 s before it expires, which is less than the 30 s for which a connection may drain.
SHORT_TTL = "60s"


def shorten_leases(pool):
    """Call this before the agent starts."""
    pool.vault.write(f"{pool.mount}/roles/app", {"default_ttl": SHORT_TTL, "max_ttl": SHORT_TTL})


def wait_for_drop(pool, user):
    wait_until(f"{user} to be dropped", lambda: user not in pool.users(), 180, 0.5)


def wait_for_new_user(pool, known):
    (new,) = wait_until("a new user", lambda: pool.users() - known, 180, 0.5)
    return new


def follow_two_scheduled_rotations(pool, wait_for):
    """Unlike a requested rotation, one at max_ttl lets the old user expire even if a process still holds it."""
    (user,) = pool.users()
    wait_for(user)
    for _ in range(2):
        old, user = user, wait_for_new_user(pool, {user})
        wait_for_drop(pool, old)
        wait_for(user)


def rotate_with_broken_role(pool, edit):
    """Rotate while `edit` has changed the role's list of statements. Then repair the role, and return the new user."""
    role, known = f"{pool.mount}/roles/app", pool.users()
    statements = pool.vault.read(role)["data"]["creation_statements"]
    pool.vault.write(role, {"creation_statements": edit(statements)})
    pool.request_rotation()
    new = wait_for_new_user(pool, known)
    pool.vault.write(role, {"creation_statements": statements})
    return new


@contextlib.contextmanager
def late_user(pool):
    """Rotate, and yield the new user, who cannot log in until the block ends."""
    def lock(statements):
        create, grant = statements
        return [create.replace(" LOGIN ", " NOLOGIN ") if pool.is_postgresql else f"{create} ACCOUNT LOCK", grant]

    new = rotate_with_broken_role(pool, lock)
    yield new
    pool.sql(f'ALTER ROLE "{new}" LOGIN' if pool.is_postgresql else f"ALTER USER '{new}' ACCOUNT UNLOCK")


def rotate_to_user_without_grants(pool):
    """The new user can open the database, so only a query of the program's table fails."""
    def omit_grants(statements):
        create, grant = statements
        return [create.partition(" IN ROLE ")[0]] if pool.is_postgresql else [create, grant.replace(".*", ".ledger")]

    return rotate_with_broken_role(pool, omit_grants)
