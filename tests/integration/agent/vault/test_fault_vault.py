"""Vault is not there, hangs, comes back without its memory, or cannot write its audit log. The servers are this module's own."""

import os
import re
import shutil
import signal
import subprocess
import time

import pytest

from shared_fixtures import LOG_DIR, finish
from lease_support import (CALM, Made, block, most_connections, relaunch, under_load, user_of, version_of, versions,
                           wait_for_other_version)
from servers import wait_until
from stand import Pair, Stand


@pytest.fixture(scope="module")
def servers(scratch):
    pair = Pair(scratch, name="-faults")
    yield pair
    pair.stop()
    for folder in (pair.bao.folder, pair.mariadb.folder):
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def stand(request, scratch, servers):
    stand = Stand(scratch, servers, LOG_DIR)
    yield stand
    finish(request, stand)


def read(stand, name="db"):
    return stand.app_peer.ask(stand.agent.socket, "GET", f"/agent/v1/secrets/{name}?consumer=looker")


def sessions(stand, user):
    return int(stand.mariadb.sql(f"SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE USER = '{user}'")[0][0])


def calls(agent):
    """Return: how many requests it has sent to Vault, whatever came of them."""
    return sum(float(n) for n in re.findall(r"^leasekeeper_vault_requests_total{.*} (\S+)$", agent.metrics(), re.M))


def prepared(stand, **config):
    """An agent whose files are written, for a Vault that is not there when it starts."""
    agent = stand.make_agent(wrapped=False, **config)
    agent.write_config()
    agent.write_credentials()
    return agent


@pytest.mark.fault(1)
def test_vault_is_not_there_when_the_agent_starts(stand):
    """The socket says 503 and when to ask again; one login and one lease once Vault is there, and nobody restarts anything."""
    agent, made = prepared(stand.provision(**CALM)), Made(stand)
    stand.bao.stop()
    agent.launch()
    wait_until("the socket", lambda: agent.health() == 503)
    answer = read(stand)
    assert answer.status == 503 and int(answer.headers["retry-after"]) > 0, answer
    wait_until("Vault to be missed", lambda: agent.status()["vault"]["reachable"] is False)
    stand.bao.start()
    agent.wait_ready()
    stand.start_app().add("a note")
    assert (made.logins(), made.leases()) == (1, 1)


@pytest.mark.fault(4)
def test_vault_comes_back_without_its_memory(stand):
    """From a backup that knows neither token nor lease: one login, one lease, one swap, no failed request, no loop."""
    agent = prepared(stand.provision(**CALM), refresh="1s")
    data, backup = (os.path.join(stand.bao.folder, name) for name in ("data", "backup"))
    stand.bao.stop()
    shutil.copytree(data, backup)
    stand.bao.start()
    relaunch(agent)
    stand.start_app()
    before, user, made = versions(stand), user_of(stand), Made(stand)
    with under_load(stand, "backup"):
        stand.bao.stop()
        shutil.rmtree(data)
        os.rename(backup, data)
        for folder, _, names in os.walk(data):
            for path in (folder, *(os.path.join(folder, name) for name in names)):
                stand.ids.give(path, stand.bao.uid, 0o700)
        stand.bao.start()
        wait_for_other_version(stand, before["db"])
        wait_until("the app to have moved on", lambda: not sessions(stand, user))
        began, asked = time.monotonic(), len(made.asked())
        time.sleep(3)
        assert len(made.asked()) - asked < 5 + (time.monotonic() - began)  # the static secret, each second
    assert (made.logins(), made.leases()) == (1, 1)
    after = versions(stand)
    assert (after["dbinfo"], after["tls"]) == (before["dbinfo"], before["tls"])


def connections_to(port):
    """Return: how many connections to a port of 127.0.0.1 some process holds: not those that only the kernel still closes."""
    def inodes():
        with open("/proc/net/tcp", encoding="ascii") as f:
            lines = [line.split() for line in f][1:]
        return {line[9] for line in lines if int(line[2].partition(":")[2], 16) == port and line[9] != "0"}

    # One reading is not a snapshot: it can list a socket twice, or one that has closed beside its successor.
    return len(inodes() & inodes())


@pytest.mark.slow
@pytest.mark.fault(3)
def test_vault_hangs_for_a_minute_and_is_killed(stand):
    """What is valid is served to its own end; calls do not pile up; renewed, and nothing minted, when Vault is back."""
    short = Stand(stand.scratch, stand.pair, LOG_DIR).provision(default_ttl="20s", max_ttl="1h", quota=False)
    try:
        short.start_agent()
        stand.start({"default_ttl": "100s", "max_ttl": "24h", "quota": False}, refresh="2s")
        version, made = version_of(stand), Made(stand)
        ends = short.secret("db")["expires_at"]
        with under_load(stand, "minute"):
            os.kill(stand.bao.process.pid, signal.SIGSTOP)
            began, most = time.monotonic(), 0
            while time.monotonic() < began + 60:
                most = max(most, connections_to(stand.bao.port))
                sent, answer, came = time.gmtime(), read(short), time.gmtime()
                sent, came = (time.strftime("%Y-%m-%dT%H:%M:%SZ", t) for t in (sent, came))
                # It ends within the second that `ends` names.
                assert (answer.status == 200 and sent <= ends) or (answer.status == 503 and came >= ends), (answer, sent, came, ends)
                time.sleep(0.5)
            assert most <= 10, f"{most} connections of two agents"
            stand.bao.process.send(signal.SIGCONT)
            stand.bao.stop(signal.SIGKILL)
            stand.bao.start()
            wait_until("a renewal", lambda: made.asked("sys/leases/renew"), 30, 0.1)
            wait_until("the short one", lambda: read(short).status == 200, 10, 0.1)
        assert version_of(stand) == version
        assert (made.logins(), made.leases()) == (0, 0)
    finally:
        assert short.stop() == [0]


@pytest.mark.fault(8)
def test_forty_database_users_are_revoked_at_once(stand):
    """Nobody reports it: each is found out and replaced, and as many users are left as there are leases."""
    stand.provision(**CALM)
    names = ["db", *(f"db{i}" for i in range(39))]
    blocks = "".join(block(stand, name, stand.names.creds_path, 'verify = "10s"', "mint_burst = 100") for name in names[1:])
    agent = stand.make_agent(secrets=blocks, mint_burst=100, db_extra='verify = "10s"').start(ready=False)
    agent.wait_ready(120)
    before, made = versions(stand), Made(stand)
    stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": False})
    most = 0

    def all_replaced():
        nonlocal most
        most = max(most, connections_to(stand.bao.port))
        now = versions(stand)
        return all(now[name] not in (0, before[name]) for name in names)
    wait_until("forty others", all_replaced, 120, 0.5)
    assert most <= most_connections(agent), f"{most} connections"
    assert made.leases() == 40 and made.logins() == 0
    wait_until("as many users as leases", lambda: len(stand.users()) == 40, 60, 0.5)


@pytest.fixture
def small_disk(stand):
    """OpenBao's audit log on a file system of its own. Gives its folder."""
    bao = stand.bao
    folder, log = os.path.join(bao.folder, "small"), bao.audit_log
    os.mkdir(folder)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size=64m,mode=0700,uid={bao.uid}", "tmpfs", folder], check=True)
    try:
        bao.stop()
        shutil.move(log, folder)
        stand.ids.give(os.path.join(folder, "audit.log"), bao.uid, 0o600)
        os.symlink(os.path.join(folder, "audit.log"), log)
        bao.start()
        yield folder
        bao.stop()
        os.unlink(log)
        shutil.move(os.path.join(folder, "audit.log"), log)
        stand.ids.give(log, bao.uid, 0o600)
        bao.start()
    finally:
        subprocess.run(["umount", folder], check=True)


@pytest.mark.root
@pytest.mark.fault(23)
def test_vaults_audit_disk_is_full(stand, small_disk):
    """Its health is good and each audited call fails: what is served stays, calls are few, renewed when there is room."""
    stand.start({"default_ttl": "70s", "max_ttl": "1h", "quota": False}, refresh="1s")
    before, made = versions(stand), Made(stand)
    ballast = os.path.join(small_disk, "ballast")
    with under_load(stand, "audit"):
        with open(ballast, "wb", buffering=0) as f:
            try:
                while True:
                    f.write(b"x" * 4096)
            except OSError:
                pass
        assert stand.vault.raw("GET", "sys/health")[0] == 200
        assert stand.vault.raw("GET", "sys/mounts")[0] == 500
        wait_until("the secret to be stale", lambda: read(stand).json()["stale"], 90, 0.1)
        failed = calls(stand.agent)
        time.sleep(2)
        assert calls(stand.agent) - failed <= 12
        os.unlink(ballast)
        wait_until("the secret to be fresh", lambda: not read(stand).json()["stale"], step=0.1)
    assert versions(stand) == before
    assert (made.logins(), made.leases()) == (0, 0)
