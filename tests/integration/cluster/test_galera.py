"""notesd on a Galera cluster: whatever becomes of the node in use, reads go on, and each confirmed note is on all nodes, once."""

import time
import types

import pytest

from shared_fixtures import LOG_DIR
from galera import Galera
from load import DB_WAIT_SECONDS, Load, readers_and_writers
from servers import OpenBao, is_mysql, wait_until
from stand import Stand
import provision

pytestmark = pytest.mark.skipif(is_mysql(), reason="with DB=mysql, test_group_replication.py runs instead")


@pytest.fixture(scope="module")
def galera(scratch):
    galera = Galera(scratch)
    yield galera
    galera.stop()


@pytest.fixture(scope="module")
def bao(scratch):
    bao = OpenBao(scratch)
    bao.start()
    provision.provision_root(bao.vault())
    yield bao
    bao.stop()


@pytest.fixture
def stand(scratch, galera, bao):
    """notesd begins at the first node; the database engine makes its users at the third."""
    galera.heal()
    pair = types.SimpleNamespace(bao=bao, mariadb=galera.nodes[2], root_ca=provision.root_certificate(bao.vault()))
    stand = Stand(scratch, pair, LOG_DIR)
    dbinfo = {"host": galera.hosts(), "database": stand.names.database}
    stand.start({"dbinfo": dbinfo, "default_ttl": "10m", "max_ttl": "1h", "quota": False}, grace="1s", mint_burst=10)
    yield stand
    assert stand.stop() == [0, 0]


def texts(stand, node):
    """Return: the notes of a node that has caught up."""
    rows = node.sql(f"SET SESSION wsrep_sync_wait = 1; SELECT text FROM `{stand.names.database}`.notes ORDER BY text")
    return [text for text, in rows]


def check_notes(stand, galera, load):
    """Repeat each write whose outcome is unknown. Every node must then have each confirmed note once, and no other note."""
    confirmed = load.written
    for write in load.log:
        if write.text and write.is_unknown():
            again = write.client.note(write.text)
            assert again.status in (200, 201), f"{write}; then {again}"
            confirmed.append(write.text)
    for node in galera.nodes:
        assert texts(stand, node) == sorted(confirmed), f"{node.name}: {load.summary()}"


def check_log(stand, most):
    """A fault is told, not repeated."""
    lines = [line for line in stand.app.process.log_text().splitlines() if " db: " in line]
    assert len(lines) <= most, "\n".join(lines[:40])


def under_load(stand, galera, name, fault, seconds, end=lambda: None):
    """Requests before, during and after a fault. Return: the load, after its checks."""
    with Load(clients=readers_and_writers(stand.app, name), pause=0.1) as load:
        time.sleep(1)
        begun = time.monotonic()
        fault()
        time.sleep(seconds)
        end()
        time.sleep(3)
    galera.heal()
    # A write may be refused, but must get a response. A read may fail only if it began within --db-wait of the fault.
    load.check_requests(may_fail=lambda request: request.status != 0 if request.text else request.begun <= begun + DB_WAIT_SECONDS)
    check_notes(stand, galera, load)
    return load


def test_the_node_in_use_is_killed(stand, galera):
    under_load(stand, galera, "killed", lambda: galera.nodes[0].stop(9), 12)
    check_log(stand, 20)


def test_the_node_in_use_hangs(stand, galera):
    node = galera.nodes[0]
    under_load(stand, galera, "hangs", node.hang, 20, node.go_on)
    check_log(stand, 20)


def test_the_node_in_use_loses_the_others(stand, galera):
    """For some seconds it still reads and commits hang; then it takes logins and refuses each table."""
    node = galera.nodes[0]
    under_load(stand, galera, "isolated", lambda: node.isolate(True), 20, lambda: node.isolate(False))
    check_log(stand, 20)


def test_another_node_is_killed(stand, galera):
    """Commits wait until the group has given it up; reads do not notice."""
    under_load(stand, galera, "other killed", lambda: galera.nodes[1].stop(9), 12)
    check_log(stand, 20)


def test_the_node_in_use_gives_another_all_its_data(stand, galera):
    donor, joiner = galera.nodes[:2]

    def join_anew():
        joiner.stop()
        joiner.make_empty()
        joiner.join(galera.others(joiner), donor=donor.name)
    donated = donor.process.log_text().count("Shifting SYNCED -> DONOR/DESYNCED")
    load = under_load(stand, galera, "donor", join_anew, 1)
    assert donor.process.log_text().count("Shifting SYNCED -> DONOR/DESYNCED") > donated
    load.check_requests()


def test_commits_that_collide_with_another_node(stand, galera):
    """Each note changes one row that another node changes in bursts: what the cluster refuses is written again."""
    database = stand.names.database
    galera.nodes[1].sql(f"""USE `{database}`;
        CREATE TABLE hot (id INT PRIMARY KEY, notes INT, others INT); INSERT INTO hot VALUES (1, 0, 0);
        CREATE TRIGGER count_notes AFTER INSERT ON notes FOR EACH ROW UPDATE hot SET notes = notes + 1""")
    with galera.nodes[1].meanwhile(f"""USE `{database}`;
        BEGIN NOT ATOMIC
            DECLARE end_at DATETIME DEFAULT NOW() + INTERVAL 8 SECOND;
            DECLARE CONTINUE HANDLER FOR 1213 BEGIN END;
            WHILE NOW() < end_at DO  -- without a pause it may win each time, for longer than a write waits
                    IF SECOND(NOW()) % 2 THEN UPDATE hot SET others = others + 1; ELSE DO SLEEP(0.01); END IF;
                END WHILE;
        END"""):
        load = under_load(stand, galera, "collisions", lambda: None, 5)
    assert "1213" in stand.app.process.log_text()
    load.check_requests()
    notes = galera.nodes[0].sql(f"SET SESSION wsrep_sync_wait = 1; SELECT notes FROM `{database}`.hot")
    assert int(notes[0][0]) == len(load.written)


def user_in_use(stand):
    return stand.secret("db")["data"]["username"]


def test_a_login_that_has_not_arrived_at_the_node_in_use(stand, galera):
    """It is refused there, and taken as soon as the node has caught up; the one before serves until then."""
    before = user_in_use(stand)

    def rotate():
        with galera.nodes[0].lag(3):
            time.sleep(0.5)
            assert stand.agent.ask("POST", "/agent/v1/rotate/db").status == 202
    load = under_load(stand, galera, "fresh login", rotate, 3)
    assert "1045" in stand.app.process.log_text()
    assert user_in_use(stand) != before
    load.check_requests()


def test_a_revoked_login_whose_sessions_live_on(stand, galera):
    """The engine's node ends sessions of a dropped user; on the node in use they stay, and may read no table."""
    before = user_in_use(stand)

    def revoke():
        stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})
        wait_until("a new login", lambda: user_in_use(stand) != before, 10)
    load = under_load(stand, galera, "revoked login", revoke, 1)
    load.check_requests()
