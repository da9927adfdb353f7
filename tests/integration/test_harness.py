"""The runner of the test tiers, the ports, and the shared SQL connections and peer processes."""

import concurrent.futures
import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from ports import BLOCK, PORTS, free_port
from servers import TOP, Failed, wait_until

sys.path.insert(0, os.path.join(TOP, "tests", "tools"))

import tiers
from suites import Runner, Suite


def run_suites(directory, capfd, *lanes):
    runner = Runner(directory)
    runner.run(*lanes)
    status = runner.report()
    return status, capfd.readouterr().out.splitlines()


def is_running(pid):
    try:
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


@pytest.mark.parametrize(("command", "has_no_count", "total"), [
    ("echo 9 passed, 9 failed; echo 3 passed, 0 failed, 2 skipped", False, "3 passed, 0 failed, 2 skipped"),
    ("echo 3 passed, 2 failed", False, "3 passed, 2 failed, 0 skipped"),
    ("echo 3 passed, 0 failed; exit 1", False, "3 passed, 1 failed, 0 skipped"),
    ("echo 0 passed, 0 failed, 4 skipped", False, "0 passed, 1 failed, 4 skipped"),
    ("true", False, "0 passed, 1 failed, 0 skipped"),
    ("true", True, "1 passed, 0 failed, 0 skipped"),
    ("kill -9 $$", True, "0 passed, 1 failed, 0 skipped"),
], ids=["last-count", "failures", "exit-status", "only-skips", "no-count", "build", "killed-build"])
def test_suite_is_judged_by_its_count_and_its_exit_status(tmp_path, capfd, command, has_no_count, total):
    status, lines = run_suites(tmp_path, capfd, [Suite("one", command, 1, has_no_count)])
    assert (status, lines[-1]) == (int(" 0 failed" not in total), total)


def test_suite_that_hangs_is_ended_with_its_children_and_the_next_one_runs(tmp_path, capfd):
    # The shell starts a background job with SIGINT ignored.
    hanging = Suite("hanging", f"sleep 600 & echo $! >>{tmp_path}/pids; wait", 0.03, has_no_count=True)
    (tmp_path / "pids").touch()
    status, lines = run_suites(tmp_path, capfd, [hanging, Suite("next", "echo 2 passed, 0 failed", 1)])
    assert (status, lines[-1]) == (1, "2 passed, 1 failed, 0 skipped")
    assert any(line.startswith("hanging ") and "timed out" in line for line in lines)
    wait_until("its child to exit", lambda: not any(map(is_running, (tmp_path / "pids").read_text().split())))


def test_lanes_run_at_the_same_time(tmp_path, capfd):
    os.mkfifo(tmp_path / "fifo")
    writer, reader = Suite("writer", f"echo 1 passed, 0 failed >{tmp_path}/fifo", 1, True), Suite("reader", f"cat {tmp_path}/fifo", 1)
    status, lines = run_suites(tmp_path, capfd, [writer], [reader])
    assert (status, lines[-1]) == (0, "2 passed, 0 failed, 0 skipped")


def test_signal_ends_the_running_suite_and_fails_the_run(tmp_path):
    runner = Runner(tmp_path)
    lane = [Suite("first", f"touch {tmp_path}/first; exec sleep 600", 1), Suite("second", f"touch {tmp_path}/second", 1, True)]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        run = pool.submit(runner.run, lane)
        wait_until("the first suite", (tmp_path / "first").exists)
        runner.stop(signal.SIGTERM, None)
        run.result()
    assert [result.verdict for result in runner.results] == ["FAILED"]
    assert runner.report() == 1 and not (tmp_path / "second").exists()


def test_unknown_nightly_suite_is_refused_with_the_choices():
    with pytest.raises(SystemExit, match="no suite prof; choose from: .*proof"):
        tiers.phases_of(["nightly", "model", "prof"])


def test_every_test_target_is_in_a_tier_and_every_suite_in_the_readme():
    suites = [suite for tier in (tiers.TEST, tiers.CI, [[tiers.NIGHTLY]]) for lanes in tier for lane in lanes for suite in lane]
    rules = "".join(path.read_text() for path in Path(TOP, "tests").rglob("*.mk")).replace("\\\n", " ")
    targets = set(" ".join(re.findall(r"^\.PHONY:(.*)", rules, re.M)).split())
    not_suites = {"fuzz-targets", "test-programs", "scale", "screenshots"}  # these only build, or regenerate the documentation
    assert "proof" in targets
    assert not targets - not_suites - {word for suite in suites for word in suite.command.split()}
    assert not {suite.name for suite in suites} - set(re.findall(r"`([\w-]+)`", Path(TOP, "tests/README.md").read_text()))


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
