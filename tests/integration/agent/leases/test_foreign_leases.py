"""The agent does not revoke a lease or token of another program. The simulation has the failures and the timing."""

import uuid

import pytest
from daemons import Agent, approle
from ports import free_port
from programs import bao_program
from servers import wait_until

pytestmark = pytest.mark.vault
OWN_LEASE = 'template { destination = "@/own"  contents = "{{ (secret `PATH`).LeaseID }}" }\n'


class Site:
    """A database role, and an AppRole whose tokens may use it."""

    def __init__(self, scratch, stand):
        stand.provision(default_ttl="1h", max_ttl="2h")
        self.scratch, self.server, self.vault, self.path = scratch, stand.bao, stand.vault, stand.names.creds_path
        self.role = f"auth/approle/role/{uuid.uuid4().hex}"
        self.vault.write(self.role, {"token_policies": [stand.names.policy], "token_ttl": "1h"})

    def agent(self, address=None, **keywords):
        login = approle(lambda: self.vault.read(f"{self.role}/role-id")["data"]["role_id"],
                        lambda: self.vault.write(f"{self.role}/secret-id")["data"]["secret_id"])
        return Agent(self.scratch, address or self.server.address, "" if address else self.server.ca_file, login=login, **keywords)

    def lives(self, lease_id):
        return self.vault.raw("PUT", "sys/leases/lookup", {"lease_id": lease_id})[0] == 200


@pytest.fixture
def site(scratch, stand):
    return Site(scratch, stand)


def test_lease_that_a_template_renews_survives_a_revoking_stop(site):
    theirs = site.vault.read(site.path)["lease_id"]
    renewal = f"{{{{ (secret `sys/leases/renew` `lease_id={theirs}`).LeaseDuration }}}}"
    agent = site.agent().configure(f'on_stop = "revoke"\ntemplate {{ destination = "@/ttl"  contents = "{renewal}" }}\n'
                                   + OWN_LEASE.replace("PATH", site.path)).start()
    own = agent.read("own")
    assert agent.read("ttl") == "3600"
    assert agent.stop() == 0
    wait_until("the agent's own lease to end", lambda: not site.lives(own))
    assert site.lives(theirs)


def test_token_that_a_proxy_forces_survives_a_revoking_stop(site):
    address = f"127.0.0.1:{free_port()}"
    proxy = site.agent(program=bao_program(), mode="proxy")
    proxy.configure('api_proxy { use_auto_auth_token = "force" }\n'
                    f'listener "tcp" {{\n address = "{address}"\n tls_disable = true\n}}')
    proxy.launch().wait_log("authentication successful")
    text = OWN_LEASE.replace("PATH", site.path)
    other = site.agent(f"http://{address}").configure(text).start()
    agent = site.agent(f"http://{address}").configure('on_stop = "revoke"\n' + text).start()
    own = agent.read("own")
    assert agent.stop() == 0
    assert "a proxy replaces it with its own token" in agent.log()
    wait_until("the agent's own lease to end", lambda: not site.lives(own))
    assert site.lives(other.read("own"))


def test_token_that_only_the_agent_has_received_is_revoked(site, stand):
    """Its lookup shows only its ID, because the agent does not know its accessor."""
    wrapped = site.vault.call("POST", "auth/token/create", {"ttl": "1h", "policies": ["default"]},
                              headers={"X-Vault-Wrap-TTL": "10m"})["wrap_info"]
    site.vault.write(f"sys/policies/acl/{stand.names.policy}", {"policy": 'path "sys/wrapping/unwrap" { capabilities = ["update"] }'})
    unwrap = f"{{{{ secret `sys/wrapping/unwrap` `token={wrapped['token']}` }}}}"
    site.agent().configure(f'template {{ destination = "@/out"  contents = "{unwrap}" }}').start(ready=False)
    lookup = {"accessor": wrapped["wrapped_accessor"]}
    wait_until("the token to be revoked", lambda: site.vault.raw("POST", "auth/token/lookup-accessor", lookup)[0] != 200)
