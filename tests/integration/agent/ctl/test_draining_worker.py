"""A worker that finishes its job during a restart keeps its leases, and health reports one that ends first."""

import pytest

from program_site import open_site
from scene import certificate
from servers import wait_until

STUCK = "a program is stuck on an old version"
# The first worker ignores the restart signal until the file "stop" exists.
WORKER = """[ -e stop ] || trap 'until [ -e stop ]; do sleep 0.1; done; exit' TERM
echo "$V" >>seen
while sleep 0.1; do :; done"""


@pytest.fixture
def site(stand):
    with open_site(stand) as site:
        stand.vault.call("PATCH", f"{site.names.pki_mount}/roles/notes", {"generate_lease": True, "no_store": False},
                         {"Content-Type": "application/merge-patch+json"})
        yield site


def block(site, field, *lines, name="db", grace="3s"):
    if field == "username":
        return site.db(*lines, name=name, grace=grace)
    return certificate(name, site.names.issue_path, f'grace = "{grace}"', "mint_burst = 10", *lines)


def is_valid(site, field, value):
    if field == "username":
        return value in site.stand.users()
    return site.stand.vault.read(f"{site.names.pki_mount}/cert/{value}")["data"]["revocation_time"] == 0


def start_worker(site, *options, launch="exec sh worker"):
    (site.agent.dir / "worker").write_text(WORKER)
    process = site.execute("-kill-after", "10m", "-restart-delay", "0", *options, "--", "sh", "-c", f"cd {site.agent.dir}; {launch}")
    process.wait_for("the worker to start", lambda: site.seen() and site.acknowledgements())
    return process


def begin_restart(site, worker, name="db"):
    site.succeed("rotate", name)
    worker.wait_for("the restart", lambda: "restarting" in worker.log_text())


def finish_job(site):
    (site.agent.dir / "stop").touch()


def outlast_grace(site):
    """The secret "clock" has a longer grace period than "db", and a file that prevents an early revocation."""
    site.succeed("rotate", "clock")
    site.wait("-strict", "clock")


def clock(site):
    return block(site, "username", 'file "@/clock.json" {}', name="clock", grace="5s")


@pytest.mark.ci
@pytest.mark.parametrize("field", ["username", "serial_number"])
def test_lease_outlives_its_grace_period_until_the_job_ends(site, field):
    site.start(block(site, field), clock(site))
    worker = start_worker(site, "-env", f"V=db.{field}")
    (old,) = site.seen()
    begin_restart(site, worker)
    outlast_grace(site)
    assert is_valid(site, field, old) and site.alarm() == ""

    finish_job(site)
    site.wait("-strict")
    assert not is_valid(site, field, old) and is_valid(site, field, site.wait_for_starts(2)[1])


@pytest.mark.parametrize(("field", "launch"), [("username", "exec sh worker"), ("username", "sh worker; exit"),
                                               ("serial_number", "sh worker; exit")], ids=["user", "wrapped", "certificate"])
def test_lease_that_ends_under_the_job_alarms_until_the_job_ends(site, field, launch):
    site.start(block(site, field, 'keep_limit = "1s"', grace="1s"))
    worker = start_worker(site, "-env", f"V=db.{field}", launch=launch)
    (old,) = site.seen()
    begin_restart(site, worker)
    wait_until("the lease to end", lambda: not is_valid(site, field, old))
    site.wait_for_alarm(f"db: {STUCK}")
    assert site.seen() == [old]

    finish_job(site)
    site.wait("-strict")
    assert site.alarm() == "" and len(site.wait_for_starts(2)) == 2


def test_lease_that_changed_no_variable_does_not_alarm(site):
    site.start(block(site, "serial_number", grace="1s"), site.api(), clock(site))
    worker = start_worker(site, "-env", "CA=db.issuing_ca", "-env", "V=api.key")
    site.succeed("rotate", "db")
    site.write(key="second")
    begin_restart(site, worker, "api")
    outlast_grace(site)
    assert (site.alarm(), site.seen()) == ("", ["first"])


def test_stop_during_the_restart_leaves_the_certificate_its_grace_period(site):
    site.start(block(site, "serial_number", grace="10m"), clock(site))
    worker = start_worker(site, "-env", "V=db.serial_number")
    begin_restart(site, worker)
    worker.popen.terminate()
    finish_job(site)
    worker.popen.wait(60)
    outlast_grace(site)
    assert is_valid(site, "serial_number", site.seen()[0])


@pytest.mark.slow
def test_certificate_is_released_while_another_secret_delays_the_next_start(site):
    tls = block(site, "serial_number")
    site.start(tls, site.api())
    worker = start_worker(site, "-env", "V=db.serial_number", "-env", "K=api.key")
    (old,) = site.seen()
    begin_restart(site, worker)
    site.reload(tls)
    worker.wait_for("the loss", lambda: "waiting for the next version" in worker.log_text())
    finish_job(site)
    wait_until("the hold of 60 s to lapse", lambda: not is_valid(site, "serial_number", old), 120, step=1)
    assert worker.running() and site.seen() == [old]


def test_stop_does_not_alarm_for_a_lease_that_changed_no_variable(site):
    site.start(block(site, "serial_number", grace="1s"), clock(site))
    worker = start_worker(site, "-env", "V=db.issuing_ca")
    site.succeed("rotate", "db")
    worker.popen.terminate()
    outlast_grace(site)
    assert site.alarm() == "" and worker.running()
