"""The second site differs from the tutorial's as sites.py says, and a refused command is refused by the real server."""

import json

import pytest

from sites import bystanders, host, hosts, log_in_as_agent, on_sites, prefix, refuse, site  # noqa: F401

pytestmark = pytest.mark.vault


@on_sites("second")
def test_second_site_has_none_of_the_tutorials_names(host):  # noqa: F811
    mounts = {*host.vault.read("sys/mounts")["data"], *host.vault.read("sys/auth")["data"]}
    assert not mounts & {"database/", "kv/", "pki_int/", "approle/", "userpass/"}
    assert host.user().startswith("v-machines-b-billing-ap-")
    assert host.sh("vault read -field=issuer_ref pki_int/roles/notes") == host.issuer
    host.sh("vault kv patch kv/notes/hello message=changed")  # The agent's policy only lets it read this path.
    tokens = [json.loads(host.sh(f"vault token lookup -format=json {token}"))["data"] for token in ("", log_in_as_agent(host))]
    assert [set(token["policies"]) for token in tokens] == [{"administrator", "default", host.policy}, {host.policy}]


@on_sites("second")
def test_only_the_first_vault_command_is_refused(host):  # noqa: F811
    script = "id=$(vault read -field=db_name database/roles/notes) && echo first\nvault read -field=max_ttl database/roles/notes"
    assert refuse(host, script).stdout == host.sh(script).removeprefix("first\n") != ""


@on_sites("second")
def test_script_restarts_the_agent_only_if_it_reaches_that_command(host):  # noqa: F811
    agent = host.reader.daemons["leasekeeperd"]
    assert host.run("false && systemctl restart leasekeeperd").returncode == 1 and agent.running()
    assert host.sh("systemctl restart leasekeeperd && leasekeeper health") == "ok\n" and not agent.running()


@on_sites("second")
def test_revoked_bystander_is_noticed(host, bystanders):  # noqa: F811
    bystanders.assert_untouched()
    host.database.sql(f"DROP USER '{bystanders.logins['person']['username']}'")
    with pytest.raises(AssertionError, match="person"):
        bystanders.assert_untouched()
