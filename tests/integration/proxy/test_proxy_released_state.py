"""The proxy's leases survive an upgrade, and still end with their rule.

Release 0.5.0 saved one file, with only the user of each lease. Release 0.6.0 saves pages of 32 leases, and their callers.
"""

import pytest
from daemons import UnixConnection, ask
from frozen_state import thaw
from daemons import Agent
from servers import wait_until
from vault import FakeVault

pytestmark = pytest.mark.root  # The sample's caller is root.
UNRELATED = 'proxy "web" {\n allow { unit = "web.service" }\n path "database/creds/*" { capabilities = ["read"] }\n}\n'


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent(scratch, vault.address)
    yield agent
    assert agent.stop() == 0


@pytest.fixture
def leases(agent, vault):
    """The lease IDs of 0.5.0's sample, by role."""
    return {lease.split("/")[2]: lease for lease in thaw("0.5.0-proxy", agent, vault)["leases"]}


def call(agent, method, path, body=None):
    return ask(UnixConnection(str(agent.dir / "agent.sock"), 60), method, f"/v1/{path}", body)


def test_saved_leases_are_served_and_renewed(agent, vault, leases):
    for _ in ("upgrade", "restart on the converted state"):
        agent.start()
        for role in ("user", "group"):
            assert call(agent, "GET", f"database/creds/{role}").json()["lease_id"] == leases[role]
        assert call(agent, "PUT", "sys/leases/renew", {"lease_id": leases["own"]}).status == 200
        assert agent.stop() == 0
    assert (vault.model.counts["login"], vault.model.counts["mint"]) == (0, 0)
    assert set(vault.model.leases) == set(leases.values())


def test_saved_lease_ends_with_its_rule_although_another_block_grants_the_path(agent, vault, leases):
    before, _, after = agent.config_file.read_text().rpartition('user = "0"')
    agent.config_file.write_text(f'{before}user = "4242"{after}{UNRELATED}')
    agent.start()
    wait_until("the user's lease to be revoked", lambda: leases["user"] not in vault.model.leases)
    assert call(agent, "PUT", "sys/leases/renew", {"lease_id": leases["group"]}).status == 200
    agent.config_file.write_text(agent.config_file.read_text().replace('group = "0"', 'group = "4242"'))
    assert agent.ask("POST", "reload").status == 200
    wait_until("the group's lease to be revoked", lambda: leases["group"] not in vault.model.leases)


def test_saved_lease_of_a_renamed_block_is_left_to_expire(agent, vault, leases):
    """The sample does not say which group admitted its caller, so the agent cannot tell whether the caller still has access."""
    agent.config_file.write_text(agent.config_file.read_text().replace('proxy "', 'proxy "renamed-'))
    agent.start()
    wait_until("the lease to leave the proxy", lambda: agent.ask("GET", "status").json()["leaving"] == 1)
    assert agent.stop() == 0
    assert leases["group"] in vault.model.leases


@pytest.mark.quick
def test_every_page_of_leases_is_adopted(agent, vault):
    leases = {lease.split("/")[2]: lease for lease in thaw("0.6.0-proxy", agent, vault)["leases"]}
    assert sorted(path.name for path in agent.state.glob("proxy*")) == ["proxy-1.json", "proxy-2.json", "proxy.json"]
    unshared = [lease for role, lease in leases.items() if role.startswith("own-")]
    assert len(unshared) == 80
    for _ in ("upgrade", "restart on the converted state"):
        agent.start()
        for role in ("user", "group", "last"):
            assert call(agent, "GET", f"database/creds/{role}").json()["lease_id"] == leases[role]
        assert not [lease for lease in unshared if call(agent, "PUT", "sys/leases/renew", {"lease_id": lease}).status != 200]
        assert agent.stop() == 0
    assert (vault.model.counts["login"], vault.model.counts["mint"]) == (0, 0)
    assert set(vault.model.leases) == set(leases.values())
    assert not list(agent.state.glob("*.aside"))


def test_callers_on_later_pages_are_checked_against_a_changed_rule(agent, vault):
    """The saved callers show that a renamed block still admits them, and then that it no longer does."""
    leases = {lease.split("/")[2]: lease for lease in thaw("0.6.0-proxy", agent, vault)["leases"]}
    agent.edit('proxy "by-group"', 'proxy "renamed"').start()
    for role in ("group", "last"):
        assert call(agent, "PUT", "sys/leases/renew", {"lease_id": leases[role]}).status == 200
    assert agent.edit('group = "0"', 'group = "4242"').ask("POST", "reload").status == 200
    wait_until("the group's leases to be revoked", lambda: not {leases["group"], leases["last"]} & set(vault.model.leases))
    assert set(leases.values()) - set(vault.model.leases) == {leases["group"], leases["last"]}
