"""The report of a failed test says why its Vault server has exited."""

import subprocess
import sys

from servers import TOP

TESTS = """
import signal

def test_beside_a_running_server(bao):
    assert False

def test_behind_a_load_balancer(stand):
    stand.bao = object()
    assert False

def test_after_a_crash(bao):
    with open(bao.log, "a") as log:
        log.write("panic: " + "the cause\\n" + "a frame\\n" * 5000)
    bao.process.stop(signal.SIGKILL)
    bao.vault().read("sys/health")
"""


def test_only_the_test_that_lost_its_server_shows_the_panic(tmp_path):
    (tmp_path / "test_a.py").write_text(TESTS)
    (tmp_path / "conftest.py").write_text("pytest_plugins = ['shared_fixtures']")
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-c", f"{TOP}/tests/pytest.ini", "--rootdir=.", "."],
                          cwd=tmp_path, capture_output=True, text=True, check=False)
    running, crashed = done.stdout.split("_ test_after_a_crash _")
    assert "_ test_beside_a_running_server _" in running and "_ test_behind_a_load_balancer _" in running
    assert "exited with" not in running
    assert "openbao-single exited with -9" in crashed and "panic: the cause" in crashed
