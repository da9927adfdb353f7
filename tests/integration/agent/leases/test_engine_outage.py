"""Rules 4, 9, 16: OpenBao or MariaDB is away for a while: sealed, stopped, hung. The servers are this module's own."""

import os
import shutil
import signal
import time

import pytest

from shared_fixtures import LOG_DIR, finish
from lease_support import CALM, Made, relaunch, under_load, user_of, version_of, versions
from load import Load
from servers import wait_until
from stand import Pair, Stand


@pytest.fixture(scope="module")
def servers(scratch):
    pair = Pair(scratch, name="-outage")
    yield pair
    pair.stop()
    for folder in (pair.bao.folder, pair.mariadb.folder):
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def stand(request, scratch, servers):
    stand = Stand(scratch, servers, LOG_DIR)
    yield stand
    finish(request, stand)


@pytest.fixture
def short(request, scratch, servers):
    """A second stand, whose lease does not outlive the outage."""
    stand = Stand(scratch, servers, LOG_DIR).provision(default_ttl="16s", max_ttl="1h", quota=False)
    stand.start_agent(grace="1s")
    yield stand
    finish(request, stand)


def asked(stand, name="db"):
    return stand.app_peer.ask(stand.agent.socket, "GET", f"/agent/v1/secrets/{name}?consumer=looker")


@pytest.mark.fault(2)
def test_sealed_for_longer_than_half_a_lease_and_beyond_the_end_of_another(stand, short):
    """
    40 s: renewed after the unseal, nothing minted, no failed request. 16 s: not served after its end, with the reason;
    served again after the unseal, with one lease. Neither logs in.
    An agent killed meanwhile serves what it saved.
    """
    made, made_short = Made(stand), Made(short)
    stand.start({"default_ttl": "40s", "max_ttl": "1h", "quota": False})
    version = version_of(stand)
    with under_load(stand, "sealed"):
        stand.bao.seal()
        began = time.monotonic()
        gone = wait_until("the end of the short one", lambda: a if (a := asked(short)).status == 503 else None, step=0.1)
        assert "sealed" in gone.text, gone.text
        assert "retry-after" in gone.headers
        assert short.agent.health() == 503
        stand.agent.stop(signal.SIGKILL)
        relaunch(stand.agent)
        time.sleep(max(0, began + 20.5 - time.monotonic()))
        stand.bao.unseal()
        short.agent.wait_ready()  # How soon is checked in tests/sim: rule_4_serves_again_within_two_seconds_of_the_unseal.
        assert asked(short).status == 200
        wait_until("the long one to be renewed", lambda: made.asked("sys/leases/renew"), step=0.1)
        assert version_of(stand) == version
    assert (made.logins(), made.leases()) == (1, 1)
    assert (made_short.logins(), made_short.leases()) == (0, 1)
    assert user_of(short) in short.users()


@pytest.mark.fault(3)
@pytest.mark.ci("the server must restart before a lease of 30 s expires")
def test_openbao_restarted(stand):
    """No login, no lease, no failed request; and the agent is not asked to be patient for long."""
    stand.start({"default_ttl": "30s", "max_ttl": "1h", "quota": False}, refresh="1s")
    before, made = versions(stand), Made(stand)
    with under_load(stand, "bao-restart"):
        stand.bao.stop()
        wait_until("the agent to notice", lambda: not stand.agent.status()["vault"]["reachable"], step=0.1)
        assert stand.agent.health() == 200
        stand.bao.start()
        wait_until("the agent to notice", lambda: stand.agent.status()["vault"]["reachable"], step=0.1)
        renewals = len(made.asked("sys/leases/renew"))
        wait_until("a renewal", lambda: len(made.asked("sys/leases/renew")) > renewals, step=0.1)
        wait_until("its answer", lambda: not asked(stand).json()["stale"], 15, 0.1)  # before the next renewal
    assert versions(stand) == before
    assert (made.logins(), made.leases()) == (0, 0)


def is_refused(request):
    return request.status == 503 and "Retry-After" in request.headers


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL], ids=["stopped", "killed"])
def test_mariadb_restarted(stand, number):
    """Every request is answered, what was confirmed is there once, and the agent is not moved."""
    stand.provision(**CALM).start_agent()
    stand.start_app("--db-wait", "1s")
    before, made = versions(stand), Made(stand)
    with Load(stand.app, each=1, name=f"mariadb-{number.name}") as load:
        wait_until("some notes", lambda: len(load.written) > 20)
        stand.mariadb.stop(number)
        wait_until("refused requests", lambda: sum(map(is_refused, load.log)) > 4)
        stand.mariadb.start()
        written = len(load.written)
        wait_until("notes again", lambda: len(load.written) > written + 50)
    load.check(stand, may_fail=is_refused)
    assert (made.logins(), made.leases()) == (0, 0)
    assert versions(stand) == before


def test_a_hung_vault_does_not_hold_up_the_end(stand):
    """on_stop = revoke, and nobody answers: the agent exits, the files are removed, and the state is kept."""
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.config.top_extra = 'on_stop = "revoke"'
    path = os.path.join(agent.out, "db.json")
    agent.config.db_extra = f'file "{path}" {{ format = "json" }}'
    agent.start()
    watch = stand.watch("db")
    watch.wait_for_version("db", 1)
    assert os.path.exists(path)
    os.kill(stand.bao.process.pid, signal.SIGSTOP)
    try:
        agent.process.send(signal.SIGTERM)
        assert agent.process.popen.wait(40) == 0  # The limit of 10 s is in tests/sim: rule_16_exits_in_time_though_vault_hangs.
    finally:
        os.kill(stand.bao.process.pid, signal.SIGCONT)
    assert [lost["reason"] for lost in watch.of("lost", "db")] == ["agent stopping"]
    assert not os.path.exists(path)
    assert "tokens.json" in os.listdir(agent.state)
    assert "were not revoked" in agent.process.log_text()


@pytest.mark.fault(3)
def test_a_hung_vault_is_no_outage(stand):
    """Requests end at their deadline; what is valid is served, and renewed once Vault answers again."""
    stand.start({"default_ttl": "60s", "max_ttl": "1h", "quota": False})
    version, made = version_of(stand), Made(stand)
    with under_load(stand, "hung"):
        os.kill(stand.bao.process.pid, signal.SIGSTOP)
        try:
            wait_until("the secret to be stale", lambda: asked(stand).json()["stale"], 90, 0.1)
        finally:
            os.kill(stand.bao.process.pid, signal.SIGCONT)
        wait_until("the secret to be fresh", lambda: not asked(stand).json()["stale"], step=0.1)
    assert version_of(stand) == version
    assert (made.logins(), made.leases()) == (0, 0)
