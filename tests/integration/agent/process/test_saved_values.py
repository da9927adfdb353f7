"""Short runs use saved values only after Vault has confirmed them, and a later refusal can end a long one."""

import json

import pytest
from daemons import Agent
import servers
from stand import provision

pytestmark = pytest.mark.vault


def ask(path, field):
    return json.dumps(f'{{{{ with secret "{path}" }}}}{{{{ .Data.{field} }}}}{{{{ end }}}}')


def template(path, field):
    command = "cat @/out >> @/seen; echo >> @/seen"
    return f'template {{\n destination = "@/out"\n contents = {ask(path, field)}\n command = "{command}"\n}}\n'


def job(path, field):
    return f'env_template "V" {{ contents = {ask(path, field)} }}\nexec {{ command = ["sh", "-c", "echo $V >> @/seen"] }}\n'


@pytest.fixture
def agent(scratch, stand):
    stand.provision()
    ids = provision.role_id(stand.vault, stand.names), provision.secret_id(stand.vault, stand.names)
    agent = Agent(scratch, stand.bao.address, stand.bao.ca_file, *ids)
    agent.vault_lines.append("retry { num_retries = -1 }")
    yield agent
    agent.stop()


def seen_after_run(agent):
    assert agent.run("-exit-after-auth") == 0, agent.log()
    return agent.read("seen").split()


@pytest.mark.parametrize("output", [template, job])
@pytest.mark.quick
def test_short_run_gets_the_current_kv_value(stand, agent, output):
    agent.configure(output(stand.names.kv1_path, "password"))
    for password in ("one", "two"):
        stand.vault.write(stand.names.kv1_path, {"password": password})
        seen = seen_after_run(agent)
    assert seen == ["one", "two"]


@pytest.mark.parametrize("output", [template, job])
def test_short_run_reuses_a_live_lease_and_replaces_a_revoked_one(stand, agent, output):
    agent.configure(output(stand.names.creds_path, "username"))
    (first,) = seen_after_run(agent)
    before = seen_after_run(agent)
    assert (set(before), stand.mints()) == ({first}, 1)
    stand.vault.write(f"sys/leases/revoke-prefix/{stand.names.creds_path}", {"sync": True})
    (second,) = seen_after_run(agent)[len(before):]
    assert second != first
    assert second in stand.users()


@pytest.mark.quick
def test_one_shot_run_reuses_a_valid_certificate_and_replaces_a_revoked_one(stand, agent):
    def serial():
        assert agent.run("-exit-after-auth") == 0, agent.log()
        return json.loads(agent.read("tls.json"))["serial_number"]

    mount, _, role = stand.names.sign_path.partition("/sign/")
    stand.vault.write(f"{mount}/roles/{role}", {**stand.vault.read(f"{mount}/roles/{role}")["data"], "no_store": False})
    agent.configure(f'certificate "tls" {{\n path = "{stand.names.sign_path}"\n common_name = "localhost"\n'
                    ' file "@/tls.json" { format = "json" }\n}')
    first = serial()
    assert serial() == first
    stand.vault.write(f"{mount}/revoke", {"serial_number": first})
    assert serial() != first


def test_one_shot_run_fails_if_its_saved_secret_was_deleted(stand, agent):
    agent.configure(template(stand.names.kv1_path, "database"))
    seen_after_run(agent)
    (agent.dir / "out").unlink()
    stand.vault.raw("DELETE", stand.names.kv1_path)
    assert agent.run("-exit-after-auth") == 1
    assert agent.read("out") == ""


@pytest.mark.parametrize("block", [False, True])
def test_exit_on_retry_failure_applies_when_a_secret_is_deleted_later(stand, agent, block):
    path = stand.names.kv1_path
    agent.configure('template_config {\n exit_on_retry_failure = true\n static_secret_render_interval = "1s"\n}\n'
                    + template(path, "database")
                    + (f'secret "kv" {{\n path = "{path}"\n refresh = "1s"\n}}' if block else "")).start()
    stand.vault.raw("DELETE", path)
    assert agent.wait() == 1
    assert "giving up" in agent.log()


def test_giving_up_honours_on_stop(stand, agent):
    missing = f'template {{\n destination = "@/none"\n contents = {ask(stand.names.kv1_path, "x")}\n}}\n'
    stand.vault.raw("DELETE", stand.names.kv1_path)
    agent.configure('on_stop = "revoke"\ntemplate_config { exit_on_retry_failure = true }\n'
                    + missing + template(stand.names.creds_path, "username"))
    assert agent.run() == 1
    assert stand.mints() == 1
    servers.wait_until("the database user to be dropped", lambda: not stand.users())
    assert [path.name for path in agent.state.iterdir()] == ["lock"]
