"""A managed HikariCP pool gives the same results as one with a fixed password, or an error, in the oldest and newest release."""

import contextlib

import pytest

from jvm import BUILD, JavaError, Jvm
from servers import wait_until

pytestmark = pytest.mark.parametrize("release", ["6.2.1", "7.1.0"])


@pytest.fixture
def java(pool, release):
    jar = BUILD / "dependency" / f"HikariCP-{release}.jar"
    with contextlib.closing(Jvm(pool.agent.dir / "java.log", pool.socket, hikari=jar)) as java:
        yield java
        print(java.log()[-6000:])


def test_copy_of_a_pool_refuses_to_start_until_it_is_detached(pool, java):
    (managed,) = pool.users()
    fixed = pool.fixed_user()
    java.manage(pool)
    for _ in "before the original has started", "afterwards":
        for fail_timeout in 1, 0, -1:
            with pytest.raises(JavaError, match=r"call setDataSource\(null\) on the copy"):
                java("copy", "main", fixed["username"], fixed["password"], fail_timeout, "keep", name="copy")
        java("copy", "main", fixed["username"], fixed["password"], 1, "detach", name="copy")
        assert java("query", "SELECT session_user", name="copy") == fixed["username"]
        with pytest.raises(JavaError, match="permission denied"):
            java("query", "SELECT * FROM pg_authid", name="copy")
        assert java("query", "SELECT session_user") == managed


def test_pool_that_wraps_a_managed_one_works_and_gets_each_new_user(pool, java):
    java.manage(pool)
    for _ in "before the managed pool has started", "afterwards":
        (user,) = pool.users()
        java("wrap", "main", name="outer")
        assert java("query", "SELECT session_user", name="outer") == user
        java("close", name="outer")
        pool.rotate()


@pytest.mark.parametrize("pool", ["mysql"], indirect=True)
def test_thread_keeps_its_lock_while_the_other_connections_are_replaced(pool, java):
    (old,) = pool.users()
    java.manage(pool)
    assert java("query-with", "SELECT GET_LOCK(?, 0)", f"{pool.database}'s job") == "1"
    pool.request_rotation()
    sessions = "SELECT USER FROM information_schema.PROCESSLIST WHERE DB = DATABASE() AND USER LIKE 'v%'"
    wait_until("only the holder to remain", lambda: sorted(user == old for (user,) in pool.sql(sessions)) == [False, False, True], 60)
    assert java("query-with", "SELECT RELEASE_LOCK(?)", f"{pool.database}'s job") == "1"
    wait_until("the old user to be dropped", lambda: old not in pool.users(), 60)
