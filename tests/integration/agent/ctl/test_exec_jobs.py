"""leasekeeper exec restarts a service, but never runs a job twice."""

import os
import signal
import subprocess
import sys

import pytest

from cli import command
from daemons import base_env
from postgresql import program
from program_site import open_site
from python_support import start_rotation, wait_for_users, wait_until_kept
from scene import certificate
from servers import Process, free_port, wait_until

USER, KEY = ("-env", "V=db.username"), ("-env", "V=api.key")
REMEDY = "-on-change restart"
STOPPED = 75
# It listens on the address in its second argument, notes its start, and runs until the file "stop" exists.
LISTENER = """import os, socket, sys, time
os.chdir(sys.argv[1])
address = sys.argv[2]
with socket.create_server(("127.0.0.1", int(address))) if address.isdigit() else socket.create_server(address, family=socket.AF_UNIX):
    with open("seen", "a") as seen:
        print(os.environ["V"], file=seen)
    while not os.path.exists("stop"):
        time.sleep(0.05)
"""
# The program's parent is a thread other than the first, as under Java or Go.
THREAD = "import subprocess, sys, threading; threading.Thread(target=subprocess.run, args=[sys.argv[1:]]).start()"

# It runs a command that inherits its listening socket, as a job does that PHP starts.
LEAKER = ("import os, socket, sys; s = socket.create_server(('127.0.0.1', int(sys.argv[1]))); s.set_inheritable(True);"
          "os.execv(sys.argv[2], sys.argv[2:])")


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        yield site


def start_listener(site, *options, address="0", wrapper=()):
    process = site.execute(*options, "--", *wrapper, sys.executable, "-c", LISTENER, str(site.agent.dir), address)
    process.wait_for("the program to start", lambda: site.seen() and site.acknowledgements())
    return process


def rotate_under(site, job, name="db"):
    site.succeed("rotate", name)
    job.wait_for("exec to let the job finish", lambda: "letting" in job.log_text())


def assert_finishes_once(site, job):
    (site.agent.dir / "stop").touch()
    assert (job.popen.wait(60), len(site.seen())) == (0, 1)


def change_key(site):
    site.write(key="second")
    site.succeed("rotate", "api")


@pytest.mark.quick
@pytest.mark.parametrize("address", ["0", "job.sock"], ids=["ephemeral port", "unix socket"])
def test_job_finishes_with_its_old_user(site, address):
    site.start(site.db(grace="1m"))
    job = start_listener(site, *USER, address=address)
    (old,) = site.seen()
    rotate_under(site, job)
    assert REMEDY in site.wait_for_failure("still uses an older version", "db")
    assert old in site.stand.users() and site.alarm() == ""
    assert_finishes_once(site, job)
    wait_until("the old user to be dropped", lambda: old not in site.stand.users())


@pytest.mark.ci
def test_job_outlasts_the_grace_period_and_an_agent_restart(site):
    site.start(site.db(grace="5s"), site.db('file "@/clock.json" {}', name="clock", grace="7s"))
    job = start_listener(site, *USER)
    rotate_under(site, job)
    site.agent.stop()
    site.agent.start()
    site.succeed("rotate", "clock")
    site.wait("-strict", "clock")
    assert site.seen()[0] in site.stand.users()
    assert_finishes_once(site, job)


@pytest.mark.quick
def test_secret_without_a_lease_stops_the_job_and_alarms(site):
    site.start(site.api())
    job = site.program(*KEY, script="trap 'exit 0' TERM", is_declared=False)
    change_key(site)
    assert (job.popen.wait(60), site.seen()) == (STOPPED, ["first"])
    assert REMEDY in job.log_text() and "told to stop" not in job.log_text()
    site.wait()
    assert REMEDY in site.alarm()


def test_keep_limit_stops_the_job(site):
    site.start(site.db('keep_limit = "1s"'))
    job = start_listener(site, *USER)
    rotate_under(site, job)
    assert (job.popen.wait(60), len(site.seen())) == (STOPPED, 1)


@pytest.mark.vault
def test_revocation_of_the_old_lease_stops_the_job(site):
    site.start(site.db(grace="1m"))
    job = start_listener(site, *USER)
    site.stand.vault.write(f"sys/leases/revoke-prefix/{site.names.creds_path}", {})
    site.succeed("rotate", "db")
    assert (job.popen.wait(60), len(site.seen())) == (STOPPED, 1)


def test_job_finishes_with_its_old_certificate(site):
    site.start(certificate("tls", site.names.issue_path), site.db('file "@/clock.json" {}', name="clock", grace="3s"))
    job = start_listener(site, "-env", "V=tls.serial_number")
    rotate_under(site, job, "tls")
    site.succeed("rotate", "clock")  # Its grace period outlasts the restart delay.
    site.wait("-strict", "clock")
    assert_finishes_once(site, job)


@pytest.mark.slow
@pytest.mark.ci
def test_expiry_of_its_certificate_stops_the_job(site):
    site.start(certificate("tls", site.names.issue_path, 'ttl = "20s"'))
    job = start_listener(site, "-env", "V=tls.serial_number")
    assert (job.popen.wait(60), len(site.seen())) == (STOPPED, 1)
    assert "letting" in job.log_text()


@pytest.mark.parametrize("wrapper", [(), ("sh", "-c", '"$@"; exit', "sh"), (sys.executable, "-c", THREAD)],
                         ids=["direct", "script", "thread"])
def test_fixed_port_makes_a_service(site, wrapper):
    site.start(site.api())
    server = start_listener(site, *KEY, address=str(free_port()), wrapper=wrapper)
    change_key(site)
    assert site.wait_for_starts(2) == ["first", "second"]
    (site.agent.dir / "stop").touch()
    assert server.popen.wait(60) == 0 and REMEDY not in server.log_text()


def test_socket_that_the_caller_has_leaked_makes_no_service(site):
    site.start(site.api())
    words = command(site.agent.socket, "exec", *KEY, "--", sys.executable, "-c", LISTENER, str(site.agent.dir), "0")
    process = Process("exec", [sys.executable, "-c", LEAKER, str(free_port()), *words], site.agent.dir / "exec.log", base_env())
    site.programs.append(process)
    process.wait_for("the program to start", site.seen)
    change_key(site)
    process.wait_for("a restart or a stop", lambda: "secrets have changed" in process.log_text())
    assert "restarting" not in process.log_text()
    assert (process.popen.wait(60), site.seen()) == (STOPPED, ["first"])


def test_restart_signal_can_be_a_real_time_signal(site):
    site.start(site.api())
    site.program(*KEY, "-restart-signal", "RTMIN+3", script=f"""trap 'echo told >>"$0"; exit' {signal.SIGRTMIN + 3}""")
    change_key(site)
    assert site.wait_for_starts(3) == ["first", "told", "second"]
    for name in ("RTMIN+", "RTMIN+31", "RTMIN+-1"):
        assert f"unknown signal {name}" in site.run("exec", *KEY, "-restart-signal", name, "--", "true").stderr


@pytest.mark.root
def test_port_is_found_under_proc_subset_pid(site):
    sandbox = ["unshare", "--mount", "sh", "-c", 'mount -t proc -o subset=pid proc /proc && exec "$@"', "sh"]
    if subprocess.call([*sandbox, "test", "-e", "/proc/self/net/tcp"]) != 0:
        pytest.skip("subset=pid is unavailable here, or hides the ports")
    site.start(site.api())
    words = command(site.agent.socket, "exec", *KEY, "--", sys.executable, "-c", LISTENER, str(site.agent.dir), str(free_port()))
    process = Process("exec", [*sandbox, *words], site.agent.dir / "exec.log", base_env())
    try:
        process.wait_for("the program to start", site.seen)
        change_key(site)
        assert site.wait_for_starts(2) == ["first", "second"]
    finally:
        process.stop()


def test_dump_through_a_pipe_is_written_once(pg_pool):
    """pg_dump blocks on the pipe until the rotation is over."""
    (old,) = pg_pool.start_agent(grace="1m").users()
    pg_pool.sql(f"SET ROLE {pg_pool.database}_owner; CREATE TABLE bulk AS SELECT repeat('x', 1000) FROM generate_series(1, 2000)")
    words = command(pg_pool.socket, "exec", "-env", "PGUSER=db.username", "-env", "PGPASSWORD=db.password", "--",
                    os.fspath(program("pg_dump")), "-w", "-h", pg_pool.host, "-p", str(pg_pool.port), pg_pool.database)
    with subprocess.Popen(words, env=base_env(), stdout=subprocess.PIPE, bufsize=0) as job:
        try:
            start = job.stdout.read(1)
            new = start_rotation(pg_pool)
            wait_until_kept(pg_pool)
            assert old in pg_pool.users()
            dump = (start + job.communicate(timeout=60)[0]).decode()
        finally:
            job.terminate()
    assert (job.returncode, dump.count("CREATE TABLE public.bulk"), dump.count("x" * 1000)) == (0, 1, 2000)
    wait_for_users(pg_pool, new)
