"""health -strict and exec -start-timeout must fail, and say why, if the agent is unhealthy, dead or frozen."""

import contextlib
import signal

import pytest

from cli import command, in_pipe
from daemons import base_env
from scene import forever, secret
from servers import Process

TIMED_OUT = "leasekeeper: the secrets did not arrive within -start-timeout; echo was not started\n"


def strict_health(scene):
    done = in_pipe(scene.agent.socket, "health", "-strict")
    return done.returncode, done.stdout + done.stderr


def job(scene, limit):
    return in_pipe(scene.agent.socket, "exec", "-start-timeout", limit, "-env-all", "db", "--", "echo", "started")


def assert_job_times_out(scene):
    done = job(scene, "1s")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr.count(TIMED_OUT) == 1


@contextlib.contextmanager
def frozen(agent):
    agent.process.send(signal.SIGSTOP)
    try:
        yield
    finally:
        agent.process.send(signal.SIGCONT)


@pytest.mark.quick
def test_strict_health_fails_while_the_agent_is_degraded_or_dead(scene):
    agent = scene.start(secret("db"))
    assert strict_health(scene) == (0, "")
    agent.blocks.append("no_such_key = 1\n")
    agent.write_config()
    assert in_pipe(agent.socket, "reload").returncode == 1
    plain = in_pipe(agent.socket, "health")
    assert plain.returncode == 0 and plain.stdout.startswith("degraded\n  reload refused")
    assert strict_health(scene) == (1, plain.stdout)

    agent.stop(signal.SIGKILL)
    code, text = strict_health(scene)
    assert code == 1 and "nothing is listening" in text
    scene.start(secret("db"))
    assert strict_health(scene) == (0, "")


@pytest.mark.slow
def test_strict_health_fails_while_the_agent_is_frozen(scene):
    with frozen(scene.start(secret("db"))):
        assert strict_health(scene) == (1, f"leasekeeper: {scene.agent.socket}: timed out waiting for the agent\n")
    assert strict_health(scene) == (0, "")


@pytest.mark.quick
def test_job_gives_up_on_a_missing_or_frozen_agent(scene):
    assert_job_times_out(scene)
    with frozen(scene.start(secret("db"))):
        assert_job_times_out(scene)
    done = job(scene, "5m")
    assert (done.returncode, done.stdout, done.stderr) == (0, "started\n", "")


def test_job_gives_up_on_a_missing_secret(scene):
    scene.vault.script("database/creds/db", forever({"status": 400, "body": {"errors": ["unknown role"]}}))
    scene.start(secret("db", None, "required = false"))
    assert_job_times_out(scene)


@pytest.mark.ci("the program must start within its limit of five seconds")
def test_start_timeout_has_no_effect_after_the_first_start(scene, tmp_path):
    scene.start(secret("db"))
    script = 'test -e "$0" && exit 7; touch "$0"; sleep 6; echo past the limit; exec sleep 600'
    process = Process("exec", command(scene.agent.socket, "exec", "-start-timeout", "5s", "-restart-delay", "0", "-env-all", "db",
                                      "--", "sh", "-c", script, str(tmp_path / "started")), tmp_path / "exec.log", base_env())
    try:
        process.wait_for("the limit to pass", lambda: "past the limit" in process.log_text())
        scene.rotate("db")
        assert process.popen.wait(60) == 7
    finally:
        process.stop()
