"""leasekeeper exec restarts a declared service, and runs any other program once."""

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
from servers import free_port, wait_until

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


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        yield site


def start_listener(site, *options, address="0"):
    process = site.execute(*options, "--", sys.executable, "-c", LISTENER, str(site.agent.dir), address)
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
@pytest.mark.parametrize("address", ["@PORT", "job.sock"], ids=["fixed port", "unix socket"])
def test_job_finishes_with_its_old_user(site, address):
    site.start(site.db(grace="1m"))
    job = start_listener(site, *USER, "-kill-after", "30s", address=address.replace("@PORT", str(free_port())))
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
def test_kv_edit_spares_the_job_and_alarms(site):
    site.start(site.api())
    job = start_listener(site, *KEY)
    change_key(site)
    assert REMEDY in site.wait_for_alarm("runs once has an old version")
    assert REMEDY in site.wait_for_failure("still uses an older version", "api") and REMEDY in job.log_text()
    assert_finishes_once(site, job)
    site.wait_for_calm()


def test_keep_silences_the_alarm(site):
    site.start(site.api())
    job = start_listener(site, *KEY, "-keep")
    change_key(site)
    site.wait()
    assert site.alarm() == ""
    assert_finishes_once(site, job)


def test_new_password_of_a_static_role_stops_the_job(site):
    site.write(key="first", last_vault_rotation="2027-01-01T00:00:00Z")
    site.start(site.api())
    job = site.program(*KEY, script="trap 'exit 0' TERM", is_declared=False)
    site.write(key="second", last_vault_rotation="2027-01-02T00:00:00Z")
    site.succeed("rotate", "api")
    assert (job.popen.wait(60), site.seen()) == (STOPPED, ["first"])
    assert REMEDY in job.log_text() and "told to stop" not in job.log_text()
    site.wait()
    assert REMEDY in site.wait_for_alarm("a program was stopped")
    site.succeed("reload")
    assert site.alarm() == ""


@pytest.mark.ci
def test_alarm_precedes_the_stop_at_keep_limit(site):
    site.start(site.db('keep_limit = "16s"'))
    job = start_listener(site, *USER)
    rotate_under(site, job)
    site.wait_for_alarm("runs once has an old version")
    assert (job.popen.wait(60), len(site.seen())) == (STOPPED, 1)
    site.wait_for_alarm("a program was stopped")
    site.wait_for_calm()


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


def test_declared_service_is_restarted(site):
    site.start(site.api())
    server = start_listener(site, *KEY, "-on-change", "restart")
    change_key(site)
    assert site.wait_for_starts(2) == ["first", "second"]
    (site.agent.dir / "stop").touch()
    assert server.popen.wait(60) == 0 and REMEDY not in server.log_text()


@pytest.mark.slow
@pytest.mark.ci
def test_slow_exit_is_reported_until_the_restart(site):
    site.start(site.db(grace="1m"))
    lingers = f"trap 'until test -e {site.agent.dir}/stop; do sleep 0.1; done; exit' TERM"
    server = site.program(*USER, script=lingers)
    site.succeed("rotate", "db")
    assert "-kill-after" in site.wait_for_alarm("slow to exit") and "-kill-after" in server.log_text()
    assert site.seen()[0] in site.stand.users()
    (site.agent.dir / "stop").touch()
    site.wait_for_starts(2)
    site.wait_for_calm()


@pytest.mark.parametrize(("words", "expected"), [
    (["--keep", "7", "--", "--help"], "--keep 7 -- --help"),
    (["--version"], "--version"),
    (["-entrypoint", "-h", "-entrypoint", "--", "-entrypoint", "", "x"], "-h --  x"),
    (["-on-change", "restart", "-restart-signal", "INT", "--", "-x"], "-x"),
    (["leasekeeper", "exec", "-on-change", "restart", "--", "x"], "leasekeeper exec -on-change restart -- x"),
    (["watcher", "-on-change", "restart"], "watcher -on-change restart"),
    ([], ""),
])
def test_words_after_the_entry_point_belong_to_the_program(site, words, expected):
    site.start(site.api())
    entry_point = [word for part in ("", "sh", "-c", 'printf %s "$*"', "sh") for word in ("-entrypoint", part)]
    assert site.succeed("exec", *KEY, *entry_point, *words) == expected


def test_entry_point_word_without_its_option_is_refused(site):
    """The entrypoint of a Compose file ends with "-entrypoint java -jar /app.jar", and its command follows."""
    site.start(site.api())
    done = site.run("exec", *KEY, "-entrypoint", "echo", "-jar", "/app.jar", "-on-change", "restart", "--")
    assert (done.returncode, done.stdout) == (2, "") and "put -entrypoint before each word" in done.stderr


def test_limit_of_secrets_is_named(site):
    site.start(site.api())
    done = site.run("exec", *(f"-env=V{n}=s{n}.key" for n in range(257)), "--", "true")
    assert done.returncode == 1 and "at most 256 secrets" in done.stderr


def test_reload_signal_waits_for_a_handler(site):
    site.start(site.api())
    script = ('echo starting >>"$0"; until test -e "$0.go"; do sleep 0.05; done; '
              'trap \'echo reloaded >>"$0"\' HUP; while sleep 0.05; do :; done')
    server = site.execute(*KEY, "-on-change", "signal:HUP", "-restart-delay", "0", "--",
                          "sh", "-c", script, str(site.agent.dir / "seen"))
    site.wait_for_starts(1)
    change_key(site)
    site.wait_for_failure("still uses an older version", "api")
    (site.agent.dir / "seen.go").touch()
    assert site.wait_for_starts(2) == ["starting", "reloaded"] and server.popen.poll() is None
    site.wait()


def test_restart_signal_can_be_a_real_time_signal(site):
    site.start(site.api())
    site.program(*KEY, "-restart-signal", "RTMIN+3", script=f"""trap 'echo told >>"$0"; exit' {signal.SIGRTMIN + 3}""")
    change_key(site)
    assert site.wait_for_starts(3) == ["first", "told", "second"]
    for name in ("RTMIN+", "RTMIN+31", "RTMIN+-1"):
        assert f"unknown signal {name}" in site.run("exec", *KEY, "-restart-signal", name, "--", "true").stderr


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
