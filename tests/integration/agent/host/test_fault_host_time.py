"""Time and signals on the real servers: a machine that sleeps, calls that are interrupted, a second SIGHUP amid the first."""

import signal
import time

import pytest

from oracle import no_sanitizer
from scene import secret
from lease_support import CALM, Made, block, put_file, under_load, versions, wait_for_log, wait_for_other_version
from preload import preload
from servers import wait_until
from fake_clock import FakeClock

not_sanitized = no_sanitizer("a sanitizer's runtime must be the first library of a process")


# Sleep

HOUR, LONGER = 3600, 9000


def sleep_at_vault(model, seconds):
    """What has come of the leases there meanwhile."""
    for lease in model.leases.values():
        lease["ttl"] = LONGER if lease["name"].startswith("long") else HOUR
        lease["end"] = time.monotonic() + lease["ttl"] - seconds


@pytest.mark.fault(25)
@not_sanitized
def test_an_agent_that_slept_for_two_hours(scene):
    """Its process sleeps, too. It asks again at once: first for what has ended; what is overdue is spread by rate_limit."""
    scene.model.token_ttl = 24 * HOUR
    short, long = [f"short{i}" for i in range(5)], [f"long{i}" for i in range(30)]
    for name in long:
        scene.vault.script("database/creds/" + name,
                           [{"usual": True, "edit": lambda c: {**c, "lease_duration": LONGER}, "forever": True}])
    clock = FakeClock(scene)
    scene.start(*(secret(name) for name in long + short), env=clock.env, vault=["rate_limit = 5"])
    before, made = scene.versions(), scene.count()
    for lease_id, lease in scene.model.leases.items():
        lease["name"] = lease_id.split("/")[2]
    sleep_at_vault(scene.model, 2 * HOUR)
    woke = time.monotonic()
    clock.sleep(2 * HOUR)
    wait_until("what was overdue", lambda: scene.count("sys/leases/renew") >= len(long) and all(
        scene.versions()[name] > before[name] for name in short), step=0.05)
    asked = scene.vault.requests()[made:]
    first = [next(i for i, r in enumerate(asked) if name in r.path or name + "/" in r.body) for name in short + long]
    assert asked[0].time - woke < 10  # An agent that missed the wake-up would sleep on for many minutes.
    assert max(first[:len(short)]) < sorted(first[len(short):])[-10], "what had ended did not go first"
    now = scene.versions()
    assert all(now[name] == before[name] for name in long)
    assert scene.count("auth/approle/login") == 1 and "the wall clock jumped" not in scene.agent.process.log_text()
    scene.wait_good()


# Signals

@pytest.mark.fault(28)
@not_sanitized
def test_a_storm_of_interrupted_calls(stand):
    """A thousand signals a second in both daemons, while credentials are renewed and replaced under load: as if nothing were."""
    def storm_in(name):
        return {"LD_PRELOAD": preload("storm"), "STORM_IN": name}
    stand.provision(default_ttl="10s", max_ttl="1h", quota=False)
    stand.make_agent(grace="1s").start(env=storm_in("leasekeeperd"))
    app = stand.start_app()
    assert app.stop() == 0
    app.start(env=storm_in("notesd"))
    before = versions(stand)
    with under_load(stand, "storm"):
        for name in ("db", "tls"):
            assert stand.agent.ask("POST", f"/agent/v1/rotate/{name}").status in (200, 202)
            wait_for_other_version(stand, before[name], name)
        made = Made(stand)
        wait_until("a renewal", lambda: made.asked("sys/leases/renew"), step=0.1)


@pytest.mark.fault(27)
def test_a_second_sighup_amid_the_first(stand):
    """Each reads the configuration as it is then; one replacement at a time; a bad file changes nothing, and no request fails."""
    stand.start(CALM, grace="2s")
    agent, before, made = stand.agent, versions(stand), Made(stand)
    most = 0
    with under_load(stand, "twice"):
        agent.process.send(signal.SIGHUP)
        agent.config.secrets = block(stand, "more", stand.names.kv2_path)
        agent.write_config()
        agent.process.send(signal.SIGHUP)
        agent.process.send(signal.SIGHUP)
        wait_until("the added secret", lambda: versions(stand).get("more"))
        wait_for_other_version(stand, before["db"])
        put_file(agent, "agent.hcl", "secret {\n")
        agent.process.send(signal.SIGHUP)
        wait_for_log(agent, "the previous configuration stays in effect")
        end = time.monotonic() + 5
        while time.monotonic() < end or len(stand.users()) > 1:
            most = max(most, len(stand.users()))
            time.sleep(0.1)
    assert set(versions(stand)) == {*before, "more"}
    assert made.logins() == 0 and 1 <= made.leases() <= 2 and most <= 2
    agent.write_config()
    assert agent.ask("POST", "/agent/v1/reload").status == 200
