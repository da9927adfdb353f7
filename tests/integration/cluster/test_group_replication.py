"""notesd on MySQL Group Replication: requests follow the primary, and each confirmed note is stored exactly once."""

import signal
import types

import provision
import pytest
from shared_fixtures import LOG_DIR
from group_replication import Group
from load import Load, readers_and_writers
from servers import OpenBao, is_mysql, wait_until
from stand import Stand

pytestmark = [pytest.mark.mysql, pytest.mark.skipif(not is_mysql(), reason="needs Oracle MySQL (DB=mysql)")]


@pytest.fixture(scope="module")
def group(scratch):
    group = Group(scratch)
    try:
        group.start()
        yield group
    finally:
        group.stop()


@pytest.fixture(scope="module")
def bao(scratch):
    bao = OpenBao(scratch, "vault-for-group")
    bao.start()
    provision.provision_root(bao.vault())
    yield bao
    bao.stop()


@pytest.fixture
def stand(scratch, group, bao):
    """The primary is last in notesd's list of hosts. --db-wait is long enough for an election."""
    group.heal()
    primary = group.primary()
    pair = types.SimpleNamespace(bao=bao, mariadb=primary, root_ca=provision.root_certificate(bao.vault()))
    stand = Stand(scratch, pair, LOG_DIR)
    hosts = ",".join(member.address for member in sorted(group.members, key=lambda member: member is primary))
    stand.provision(dbinfo={"host": hosts, "database": stand.names.database}, default_ttl="1h", max_ttl="2h", quota=False)
    stand.start_agent(grace="1s", mint_burst=20)
    stand.start_app("--db-wait", "25s")
    yield stand
    assert stand.stop() == [0, 0]


def wait_for_more_writes(load):
    target = len(load.written) + 30
    wait_until("30 more confirmed notes", lambda: len(load.written) >= target, 90)


def check_under_load(stand, group, name, fault):
    with Load(clients=readers_and_writers(stand.app, name), pause=0.1) as load:
        wait_for_more_writes(load)
        fault()
        group.primary()
        wait_for_more_writes(load)
    load.check_requests()
    rows = group.primary().sql(f"SELECT text FROM `{stand.names.database}`.notes")
    assert sorted(text for (text,) in rows) == sorted(load.written)


def test_revoked_credentials_are_replaced(stand, group):
    def revoke():
        for number in range(5):
            stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})
            wait_until("a new user", stand.users)
            assert stand.app.ask("GET", "/api/v1/notes").status == 200, number
    check_under_load(stand, group, "revoked", revoke)


def test_planned_switchover(stand, group):
    old = group.primary()
    new = next(member for member in group.members if member is not old)
    uuid = new.sql("SELECT @@server_uuid")[0][0]
    check_under_load(stand, group, "switchover", lambda: old.sql(f"SELECT group_replication_set_as_primary('{uuid}')"))
    assert group.primary() is new


def test_primary_leaves_the_group(stand, group):
    """While it leaves, it still accepts statements and fails their commits with 3100 or 3101."""
    old = group.primary()
    check_under_load(stand, group, "leaves", lambda: old.sql("STOP GROUP_REPLICATION"))
    assert f"({old.address}: " in stand.app.process.log_text()


def test_primary_shuts_down(stand, group):
    check_under_load(stand, group, "shutdown", group.primary().stop)


def test_primary_is_killed(stand, group):
    old = group.primary()
    check_under_load(stand, group, "killed", lambda: old.stop(signal.SIGKILL))
