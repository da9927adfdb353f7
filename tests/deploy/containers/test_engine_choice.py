"""Which Docker Engine the tests use. Scripts stand in for docker and dockerd, in network and PID namespaces of their own."""

import os
import shutil
import subprocess

import pytest

from box import TOP
from release import base_image
from servers import Failed

pytestmark = pytest.mark.ci

# The script's own engine responds once it has started. Before that, the forked shell still has the script's traps and would lose a
# SIGTERM. Every other engine responds, except for one named "down".
FAKES = {"docker": 'echo "$DOCKER_HOST$DOCKER_CONTEXT" >>contacted; '
                   'case $DOCKER_HOST in *down) exit 1 ;; */docker.sock) grep -qsF "$DOCKER_HOST" started ;; esac',
         "dockerd": 'echo "$*" >>started; read -r _ <never', "systemd/apt-install.sh": ""}
USE = "tests/deploy/with-engine.sh docker run"
START_OTHER = "dockerd & until pgrep -x dockerd; do sleep 0.01; done"


@pytest.fixture
def shell(tmp_path):
    """Return a function that runs a script, and returns its result and the engines that it contacted."""
    (tmp_path / "systemd").mkdir()
    (tmp_path / "tests/deploy").mkdir(parents=True)
    shutil.copy(f"{TOP}/tests/deploy/with-engine.sh", tmp_path / "tests/deploy")
    os.mkfifo(tmp_path / "never")
    (tmp_path / "contacted").touch()
    for name, text in FAKES.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
        (tmp_path / name).chmod(0o755)

    def run_script(script):
        done = subprocess.run(["unshare", "--net", "--pid", "--kill-child", "--mount-proc", "sh", "-c", script], cwd=tmp_path,
                              env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, capture_output=True, text=True, check=False, timeout=120)
        return done, set((tmp_path / "contacted").read_text().splitlines())
    return run_script


@pytest.mark.parametrize("setting", ["", "DOCKER_HOST=unix://other", "DOCKER_CONTEXT=other"])
def test_an_engine_that_responds_is_not_taken(shell, setting):
    done, (engine,) = shell(f"{setting} {USE} && ! pgrep -x dockerd")
    assert done.returncode == 0, done.stderr
    assert engine.startswith("unix:///run/leasekeeper-deploy.") and engine.endswith("/docker.sock")


def test_a_named_engine_is_used_and_left_running(shell):
    done, engines = shell(f"{START_OTHER}; DEPLOY_DOCKER_HOST=unix://named {USE} && pgrep -x dockerd")
    assert (done.returncode, engines) == (0, {"unix://named"})


def test_a_named_engine_that_is_down_is_not_replaced(shell):
    done, engines = shell(f"DEPLOY_DOCKER_HOST=unix://down {USE}")
    assert (done.returncode, engines) == (1, {"unix://down"})
    assert "unset DEPLOY_DOCKER_HOST" in done.stderr


def test_no_engine_is_started_until_another_one_has_stopped(shell):
    done, _ = shell(f"{START_OTHER}; ! {USE} && test ! -s contacted || exit 1; kill $!; wait; {USE}")
    assert done.returncode == 0, done.stderr
    assert "stop it, or let the tests use it" in done.stderr


def test_plain_pytest_takes_no_engine(monkeypatch, tmp_path):
    monkeypatch.delenv("DEPLOY_DOCKER_HOST", raising=False)
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/docker.sock")
    with pytest.raises(Failed, match="no Docker Engine was chosen"):
        base_image("bookworm")
