"""Logins on the real server when credentials, roles or certificates change, or a refusal is only temporary."""

import json
import os
from pathlib import Path

import pytest
from lease_support import (BEFORE_LOGIN_RETRY, CALM, accessor, put_file, relaunch, reload, run_leasekeeperd, token_lives, user_of,
                           wait_for_log)
from login_methods import Cert, Jwt, Kubernetes, UserPass
from servers import wait_until
from login_support import lasting, logins, make

pytestmark = pytest.mark.vault


def token_meta(stand):
    return stand.vault.write("auth/token/lookup-accessor", {"accessor": accessor(stand)})["data"]["meta"]


def remove_fingerprints(agent):
    """Make the saved state look like that of 0.2.0."""
    path = Path(agent.state, "tokens.json")
    state = json.loads(path.read_text())
    for record in (state["content"], *state["content"]["tokens"]):
        for key in ("fingerprint", "principal", "inherited_principal"):
            record.pop(key, None)
    path.write_text(json.dumps(state))


def start_jwt_with_second_role(stand, keys=Jwt.keep):
    method, agent, made = make(stand, lasting(Jwt), keys)
    stand.vault.write(
        f"auth/{method.mount}/role/second",
        {"role_type": "jwt", "user_claim": "sub", "bound_audiences": ["vault"], **method.token},
    )
    method.put(agent, method.good())
    relaunch(agent)
    return method, agent, made


def use_second_role(agent):
    agent.config.method = agent.config.method.replace('role = "notes"', 'role = "second"')
    agent.write_config()


def assert_second_role_takes_over(stand, old_accessor, old_user):
    wait_until("a new database user", lambda: user_of(stand) != old_user)
    assert token_meta(stand)["role"] == "second"
    wait_until("the old token to be revoked", lambda: not token_lives(stand, old_accessor))


@pytest.mark.quick
def test_corrected_wrapping_token_is_used_after_a_refusal(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.write_config()
    agent.write_credentials()
    put_file(agent, "secret-id", "hvs.not-a-wrapping-token")
    agent.launch()
    wait_for_log(agent, "next try in 60")
    agent.write_credentials()
    agent.wait_ready(BEFORE_LOGIN_RETRY)
    assert agent.process.log_text().count("somebody else may have the secret-id") == 1


@pytest.mark.quick
def test_kubernetes_login_recovers_from_a_token_review_failure(stand):
    method, agent, _ = make(stand, lasting(Kubernetes))
    token = method.bad()
    method.put(agent, token)
    agent.launch()
    wait_for_log(agent, "next try in 1.0 s")
    method.server.good.add(token)
    agent.wait_ready()


def test_new_role_at_reload_logs_in_again_but_a_new_jwt_does_not(stand):
    method, agent, made = start_jwt_with_second_role(stand)
    first, user = accessor(stand), user_of(stand)
    method.put(agent, method.good())
    agent.stop()
    relaunch(agent)
    assert accessor(stand) == first
    use_second_role(agent)
    assert reload(agent).status == 200
    assert_second_role_takes_over(stand, first, user)
    assert logins(made, method) == 2


def test_token_saved_without_fingerprint_is_checked_against_its_metadata(stand):
    method, agent, made = start_jwt_with_second_role(stand, keys="")
    first, user = accessor(stand), user_of(stand)
    agent.stop()
    remove_fingerprints(agent)
    renewals = len(made.asked("sys/leases/renew"))
    relaunch(agent)
    wait_until("the saved lease to be renewed", lambda: len(made.asked("sys/leases/renew")) > renewals)
    assert (accessor(stand), user_of(stand), logins(made, method)) == (first, user, 1)

    agent.stop()
    remove_fingerprints(agent)
    use_second_role(agent)
    relaunch(agent)
    assert_second_role_takes_over(stand, first, user)


def test_password_keeps_its_trailing_space(stand):
    method, agent, _ = make(stand, lasting(UserPass))
    stand.vault.write(f"auth/{method.mount}/users/notes", {"password": "ends in a space "})
    method.put(agent, "ends in a space \r\n")
    relaunch(agent)


def test_template_renews_the_one_pem_file_that_logs_in(stand):
    method, agent, made = make(stand, lasting(Cert), "reload = true")
    path = os.path.join(agent.conf, "credential")
    agent.config.method = agent.config.method.replace(f"{path}-key", path)
    agent.config.top_extra = f"""template {{
  destination = "{path}"
  perms = "0600"
  contents = <<EOT
{{{{ with secret "{stand.names.issue_path}" "common_name=notes.localhost" "ttl=2h" }}}}{{{{ .Data.private_key }}}}
{{{{ .Data.certificate }}}}
{{{{ .Data.issuing_ca }}}}{{{{ end }}}}
EOT
}}"""
    agent.write_config()
    policy = stand.vault.read(f"sys/policies/acl/{stand.names.policy}")["data"]["policy"]
    policy += f'\npath "{stand.names.issue_path}" {{ capabilities = ["update"] }}\n'
    stand.vault.write(f"sys/policies/acl/{stand.names.policy}", {"policy": policy})
    put_file(agent, "credential", method.good())
    relaunch(agent)
    wait_until("a login with the renewed certificate", lambda: logins(made, method) == 2)
    assert "identity has changed" not in agent.process.log_text()

    agent.config.top_extra = f'log_file = "{path}"'
    agent.write_config()
    code, output = run_leasekeeperd(agent, "-check")
    assert code != 0 and "is also log_file" in output
