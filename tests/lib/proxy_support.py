"""Starts an API proxy on real servers, and observes the leases that it hands out."""

from daemons import policy_of
from lease_support import CALM
from servers import wait_until

PLAINTEXT = {"plaintext": "aGVsbG8="}


def start(stand, rules, more=""):
    """Start an agent whose proxy admits the stranger, with no more than the policy that the agent prints."""
    stand.provision(**CALM)
    names = stand.names
    stand.transit = f"{stand.tag}-transit"
    stand.vault.write(f"sys/mounts/{stand.transit}", {"type": "transit"})
    stand.vault.write(f"{stand.transit}/keys/billing")
    rules = rules.format(kv1=names.kv1_mount, kv2=names.kv2_mount, transit=stand.transit, creds=names.creds_path)
    agent = stand.make_agent(top_extra=f'proxy "billing" {{\n allow {{ user = "{stand.ids.stranger}" }}\n{rules}\n}}\n{more}')
    agent.write_config()
    stand.vault.write(f"sys/policies/acl/{names.policy}", {"policy": policy_of(agent.config_file)})
    return agent.start()


def lives(stand, lease):
    return stand.vault.raw("PUT", "sys/leases/lookup", {"lease_id": lease["lease_id"]})[0] == 200


def wait_revoked(stand, lease):
    wait_until("the database user to be dropped", lambda: lease["data"]["username"] not in stand.users(), 60, 0.1)
