"""The ports, and the shared SQL connections and peer processes."""

import os
import subprocess
import sys

import pytest

from oracle import process_texts
from ports import BLOCK, PORTS, free_port
from secret_search import require_access
from servers import TOP, Failed


def test_another_process_never_gets_a_port_of_ours():
    """The other process may choose from one block only: first ours, then one outside the usual range."""
    code = "import ports, sys; ports.PORTS = range(*map(int, sys.argv[1:])); print(*(ports.free_port() for _ in range(3)))"
    first = (free_port() - PORTS[0]) // BLOCK * BLOCK + PORTS[0]

    def ports_from(start):
        return subprocess.run([sys.executable, "-B", "-c", code, str(start), str(start + BLOCK)], capture_output=True, text=True,
                              check=False, cwd=os.path.join(TOP, "compose", "local"))
    refused = ports_from(first)
    assert refused.returncode == 1 and "claimed by other tests" in refused.stderr
    assert len(set(ports_from(PORTS[-1] + 1).stdout.split())) == 3


@pytest.mark.mysql
def test_sql_reuses_its_connection_but_not_the_session_state(pair):
    sql = pair.mariadb.sql
    connection = sql("SELECT CONNECTION_ID()")
    assert sql("SET @left = 1; SET SESSION sql_log_bin = 0; SELECT @left, NULL; SELECT 'é\\t';\n") == [["1", "NULL"], ["é\t"]]
    with pytest.raises(Failed, match="no_such_column"):
        sql("USE mysql; SELECT no_such_column; SELECT 2")
    assert sql("SELECT @left, @@sql_log_bin, CHAR_LENGTH('😀')") in ([["NULL", value, "1"]] for value in ("1", "ON"))
    assert sql("SELECT CONNECTION_ID()") == connection
    assert sql("SELECT DATABASE()") != [["mysql"]]


@pytest.mark.mysql
def test_sql_reconnects_after_the_server_ended_its_session(pair):
    connection = pair.mariadb.sql("SELECT CONNECTION_ID()")
    subprocess.run([pair.mariadb.client_program, f"--defaults-file={pair.mariadb.client_config}", "-e", f"KILL {connection[0][0]}"],
                   check=True)
    assert pair.mariadb.sql("SELECT CONNECTION_ID()") != connection


@pytest.mark.root
def test_peers_with_other_groups_do_not_share_a_process(stand):
    directory = stand.scratch.folder(f"{stand.tag}-for-the-group", stand.ids.agent, 0o750, gid=stand.ids.app_group)
    for peer, error in [(stand.stranger, None), (stand.outsider, "PermissionError")] * 2:
        assert peer.touch(directory) == {directory: error}


def test_search_for_secrets_after_each_test_reaches_the_environment(stand):
    """If this test is skipped, the other tests search only logs and command lines."""
    stand.provision().start_agent()
    pid = stand.agent.process.pid
    require_access(pid)
    assert "PATH=" in process_texts(pid)[f"/proc/{pid}/environ"]
