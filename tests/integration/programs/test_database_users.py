"""Real programs follow the rotation of their database user, if they are configured as docs/RECIPES.md says."""

import itertools
import time

from database_clients import Exporter, NodeMysql2, NodePg, Pdo, WordPress
from program_table import ROTATIONS, for_rows
from servers import wait_until
from traffic import Traffic

# A restart takes a fraction of a second. A program that waits for the grace period, or for SIGKILL, takes 30 s.
LONGEST_GAP_SECONDS = 10


def rotate(client, traffic):
    """Rotate, and continue until requests succeed after the old user was dropped.

    Return whether that user was seen without a connection before it was dropped.
    """
    pool, snapshots = client.pool, []
    (old,) = pool.users()
    traffic.wait_for(old)
    pool.request_rotation()

    def is_dropped():
        snapshots.append(pool.snapshot())
        return old not in snapshots[-1][0]

    wait_until(f"{old} to be dropped", is_dropped, 120)
    (new,) = pool.users()
    traffic.wait_for(new)
    assert pool.agent.ask("GET", "health").json()["status"] == "ok"
    return [old not in connected for users, connected in snapshots if old in users][-1:] == [True]


@for_rows("PHP", "WordPress")
def test_php_follows_rotations(programs, row, mysql_pool):
    # PHP caches the target of a link for 120 s, so a short grace period shows the same fault as the default.
    client = {"PHP": Pdo, "WordPress": WordPress}[row.program](programs, mysql_pool, f'grace = "8s"\n{row.hcl}')
    with Traffic(client.request) as traffic:
        for _ in range(ROTATIONS):
            assert rotate(client, traffic), "a connection outlived its user"
    traffic.assert_no_failure()


@for_rows("Node.js with pg", "Node.js with mysql2")
def test_node_follows_rotations(request, programs, row):
    """The grace period is the default, because the recipe's delay must fit into it."""
    kind, fixture = (NodePg, "pg_pool") if row.program.endswith("pg") else (NodeMysql2, "mysql_pool")
    client = kind(programs, request.getfixturevalue(fixture), row.hcl)
    with Traffic(client.request, threads=4) as traffic:
        assert rotate(client, traffic), "a connection outlived its user"
        # The agent deletes the file while it has no valid user. The program must survive that.
        client.login_file.unlink()
        client.process.wait_for("the program to miss the file", lambda: "ENOENT" in client.process.log_text())
        for _ in range(ROTATIONS - 1):
            assert rotate(client, traffic), "a connection outlived its user"
    traffic.assert_no_failure()


@for_rows("Node.js with pg")
def test_node_survives_the_loss_of_an_idle_connection(programs, row, pg_pool):
    client = NodePg(programs, pg_pool, row.hcl)
    user = client.request()
    pg_pool.sql(f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{user}'")
    client.process.wait_for("the pool's error", lambda: "terminating connection" in client.process.log_text())
    assert client.request() == user


@for_rows("mysqld_exporter")
def test_exporter_misses_scrapes_only_while_it_restarts(programs, row, mysql_pool):
    client, scrapes = Exporter(programs, mysql_pool, row.hcl), []

    def scrape():
        try:
            user = client.request()
        except ConnectionError:
            user = None
        scrapes.append((time.monotonic(), user))
        return user

    with Traffic(scrape, threads=1) as traffic:
        for _ in range(ROTATIONS):
            rotate(client, traffic)
    traffic.assert_no_failure()
    answered = [(when, user) for when, user in scrapes if user]
    gaps = [end - start for (start, old), (end, new) in itertools.pairwise(answered) if old != new]
    print(f"the restarts took {gaps} s")
    assert len(gaps) == ROTATIONS
    assert max(gaps) < LONGEST_GAP_SECONDS
    runs = [user for user, _ in itertools.groupby(user for _, user in scrapes) if user]
    assert len(runs) == ROTATIONS + 1, f"a scrape failed without a restart: {runs}"
