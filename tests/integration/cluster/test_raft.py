"""The agent over three OpenBao or Vault nodes: one is killed, hangs, is sealed, or all are restarted, and nobody sees it."""

import concurrent.futures
import contextlib
import http.client
import re
import signal
import threading
import time
import types
from datetime import datetime

import pytest

from openbao import HaProxy, Raft, Way
from daemons import Agent, ask
from load import Load
from servers import is_vault, new_database, wait_until
from stand import Stand, TOP
import provision

BACK = 5  # seconds after there is a leader, and the node that the agent knows, until the agent can do all again
TTL = 40
RETRY = 2  # The back-off after a failed renewal is 2 % of the TTL. The rest is for the next request.
SOON = 2  # a fault begins so shortly before a renewal is due


@pytest.fixture(scope="module")
def raft(scratch):
    raft = Raft(scratch)
    provision.provision_root(raft.leader().vault())
    yield raft
    raft.stop()


@pytest.fixture(scope="module")
def mariadb(scratch):
    mariadb = new_database(scratch, "mariadb-raft")
    mariadb.start()
    yield mariadb
    mariadb.stop()


@pytest.fixture
def stand(scratch, raft, mariadb):
    """The address is the test's to choose: pair.bao.address."""
    way = Way(raft, "")
    pair = types.SimpleNamespace(bao=way, mariadb=mariadb, root_ca=provision.root_certificate(way.vault()))
    stand = Stand(scratch, pair, f"{TOP}/build/test-logs")
    yield stand
    stand.stop()
    raft.heal()


@pytest.fixture(params=["one", "list", "haproxy"])
def way(request, scratch, raft):
    """Return: a function that gives the address for a list of nodes, of which the first is the one that will fail."""
    if request.param == "one":
        yield lambda nodes: nodes[-1].address
    elif request.param == "list":
        yield lambda nodes: ",".join(node.address for node in nodes)
    else:
        proxy = HaProxy(scratch, raft)
        yield lambda nodes: proxy.address
        proxy.stop()


class Proxied:
    """A second agent, whose client writes secrets and reads each back. Only these requests can make it leave a node."""

    def __init__(self, stand):
        self.way, self.mount = stand.bao, f"{stand.tag}-proxied"
        vault, role = self.way.vault(), f"auth/approle/role/{self.mount}"
        vault.write(f"sys/mounts/{self.mount}", {"type": "kv", "options": {"version": "2"}})
        rule = f'path "{self.mount}/data/*" {{ capabilities = ["create", "read", "update"] }}'
        vault.write(f"sys/policies/acl/{self.mount}", {"policy": rule})
        vault.write(role, {"token_policies": self.mount, "token_ttl": "2h"})
        self.agent = Agent(stand.scratch, self.way.address, self.way.ca_file, vault.read(f"{role}/role-id")["data"]["role_id"],
                           vault.write(f"{role}/secret-id", {})["data"]["secret_id"])
        self.agent.configure(f'listener "unix" {{ address = "@/agent.sock" }}\nproxy "app" {{\nallow {{ user = "@UID" }}\n{rule}\n}}')
        self.begun = self.completed = 0
        self.ended = threading.Event()

    def __enter__(self):
        self.agent.start()
        self.client = concurrent.futures.ThreadPoolExecutor(1).submit(self.run)
        try:
            self.wait_round()
        except BaseException:
            self.ended.set()
            raise
        return self

    def __exit__(self, *error):
        self.ended.set()
        self.client.result()

    def run(self):
        while not self.ended.wait(0.2):
            self.begun += 1
            path = f"/v1/{self.mount}/data/{self.begun}"
            with contextlib.suppress(TimeoutError):
                written = self.agent.ask("POST", path, '{"data":{"a":1}}', timeout=2)
                if written.status != 200:
                    continue
                assert written.json()["data"]["version"] == 1, "the write was executed twice"
                status = self.agent.ask("GET", path, timeout=2).status
                assert status != 404, "the read did not see the write"
                if status == 200:
                    self.completed = self.begun

    def wait_round(self):
        """A proxy that waited for a request to time out would need 60 s."""
        begun = self.begun
        self.agent.process.wait_for("a write and a read through the proxy", lambda: self.completed > begun or self.client.done(), 25)


class Watched:
    """The whole chain under a small load. At its end nothing has failed, and nothing was made anew."""

    def __init__(self, stand, address, **settings):
        self.stand = stand
        stand.bao.address = address
        stand.start(settings={"default_ttl": f"{TTL}s", "max_ttl": "1h", "token_ttl": "30s", "quota": False, **settings})
        self.load = Load(stand.app, each=1, pause=0.2)

    def __enter__(self):
        self.made = self.count()
        self.proxied = Proxied(self.stand).__enter__()
        self.load.__enter__()
        self.wait_for_renewal()
        return self

    def __exit__(self, *error):
        self.load.__exit__(*error)
        self.proxied.__exit__(*error)
        if not error[0]:
            assert self.count() == self.made, "logins, leases"
            self.load.check(self.stand)

    def count(self):
        """Return: how many logins and leases there were."""
        page = ask(http.client.HTTPConnection("127.0.0.1", self.stand.agent.metrics_port, timeout=5), "GET", "/metrics").text
        logins = re.findall(r'^leasekeeper_logins_total{.*outcome="ok".*} (\d+)', page, re.M)
        assert logins, page
        return int(logins[0]), self.stand.mints()

    def db(self):
        return next(s for s in self.stand.agent.status()["secrets"] if s["name"] == "db")

    def wait_for_renewal(self):
        """Until it is about to come: so the fault falls into it."""
        def is_near():
            db = self.db()
            at = time.strptime(db["next_action_at"][:19], "%Y-%m-%dT%H:%M:%S")
            return db["next_action"] != "look-up" and time.mktime(at) - time.timezone - time.time() < SOON
        wait_until("a renewal to be near", is_near, 100, 0.2)

    def renewed_until(self):
        return self.db()["expires_at"]

    def renewal_times_out_at(self):
        """A renewal waits for half of the time until the last tenth of the TTL. Status rounds its times down."""
        db = self.db()
        due, expiry = (datetime.fromisoformat(db[name]).timestamp() + 1 for name in ("next_action_at", "expires_at"))
        return (due + expiry - TTL / 10) / 2

    def wait_back(self, before, blocked_until=0):
        """The lease is renewed, and health has nothing to say."""
        begun, limit = time.monotonic(), max(BACK + SOON, blocked_until + RETRY - time.time())
        self.stand.agent.process.wait_for("the agent to have renewed its lease", lambda: self.renewed_until() > before and
                                          self.stand.agent.status()["health"]["status"] == "ok", 40)
        took = time.monotonic() - begun
        print(f"back after {took:.1f} s")
        assert took < limit
        self.proxied.wait_round()


def first(node, nodes):
    return [node, *(other for other in nodes if other is not node)]


@pytest.mark.vault
@pytest.mark.parametrize("fault", ["killed", "stopped"])
def test_leader_lost(stand, raft, way, fault):
    """A Vault standby that forwards a request to the hung leader stalls for 30 s. The TTLs are those of docs/DEPLOYMENT.md."""
    leader = raft.leader()
    address = way(first(leader, raft.nodes))
    stalls = is_vault() and fault == "stopped" and "," not in address  # With a list, both agents use the leader directly.
    ttls = {"default_ttl": "2m", "token_ttl": "2m"} if stalls else {}
    with Watched(stand, address, **ttls) as watched:
        before = watched.renewed_until()
        # A renewal that was sent to the hung leader waits for its timeout, however soon the election ends.
        blocked_until = watched.renewal_times_out_at() if fault == "stopped" and not stalls else 0
        if fault == "killed":
            leader.stop(signal.SIGKILL)
        else:
            leader.hang()
        if stalls:
            wait_until("both nodes to serve requests", lambda: all(node.is_serving() for node in raft.others(leader)), 60, 0.5)
        raft.leader(among=raft.others(leader))
        watched.wait_back(before, blocked_until)


@pytest.mark.vault
@pytest.mark.parametrize("wrapped", [True, False])
def test_fresh_secret_id_at_a_follower(stand, raft, wrapped):
    """The follower has not heard of it when it is asked. A refusal that counts would take a minute."""
    stand.bao.address = raft.followers()[0].address
    stand.provision()
    begun = time.monotonic()
    stand.start_agent(wrapped=wrapped)
    assert time.monotonic() - begun < 2 * BACK


def test_follower_sealed(stand, raft, way):
    """Where it is the only address, it is unsealed again after some seconds."""
    follower = raft.followers()[0]
    address = way(first(follower, raft.nodes))
    is_only_one = address == raft.nodes[-1].address
    if is_only_one:
        address = follower.address
    with Watched(stand, address) as watched:
        before = watched.renewed_until()
        follower.seal()
        if is_only_one:
            time.sleep(6)
            follower.unseal()
        watched.wait_back(before)


def test_all_restarted_one_by_one(stand, raft, way):
    """As an upgrade does: followers first."""
    with Watched(stand, way(raft.nodes)) as watched:
        for node in [*raft.followers(), raft.leader()]:
            before = watched.renewed_until()
            node.stop()
            node.join()
            raft.leader()
            watched.wait_for_renewal()
            watched.wait_back(before)


def test_leader_that_was_paused_goes_on(stand, raft):
    """It believes that it still leads, and says so: its health is good, and what it is to make fails."""
    stand.provision(default_ttl="1h", max_ttl="2h", quota=False)
    first_leader = raft.leader()
    first_leader.stop(signal.SIGKILL)
    leader = raft.leader(among=raft.others(first_leader))  # one that took over: others notice what happened
    first_leader.join()
    raft.wait_voters()
    stand.bao.address = ",".join(node.address for node in first(leader, raft.nodes))
    stand.start_agent()
    before = stand.agent.versions()["db"]
    with Proxied(stand) as proxied:
        leader.hang()
        raft.leader(among=raft.others(leader))
        time.sleep(10)
        leader.go_on()
        assert stand.agent.ask("POST", "/agent/v1/rotate").status in (200, 202)
        stand.agent.process.wait_for("another version", lambda: stand.agent.versions()["db"] != before, 20)
        proxied.wait_round()
