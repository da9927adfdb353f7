"""No credential of the agent gets through any entrance, even if a template would encode it."""

import itertools
import os
import uuid

import pytest
from daemons import Agent

pytestmark = [pytest.mark.quick, pytest.mark.vault]

ENTRANCES = {"secret": "(secret `MOUNT/NAME`).Data.text", "file": "file `@/NAME`", "env": "env `NAME`",
             "envOrDefault": "envOrDefault `NAME` ``", "mustEnv": "mustEnv `NAME`"}


@pytest.fixture
def vault(pair):
    return pair.bao.vault()


@pytest.fixture
def mount(vault):
    name = f"entrances-{uuid.uuid4().hex[:8]}"
    vault.write(f"sys/mounts/{name}", {"type": "kv"})
    vault.write(f"sys/policies/acl/{name}", {"policy": f'path "{name}/*" {{ capabilities = ["read"] }}'})
    return name


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address, vault.ca_file)
    yield made
    made.stop()


def credentials(vault, policy, prefix):
    auth = vault.write("auth/token/create-orphan", {"policies": [policy], "ttl": "1h"})["auth"]
    short = vault.write("auth/token/lookup", {"token": auth["client_token"]})["data"]["id"]
    return {f"{prefix}_token": auth["client_token"], f"{prefix}_short": short, f"{prefix}_accessor": auth["accessor"]}


def replace_file(path, text):
    new = path.with_suffix(".new")
    new.write_text(text)
    new.chmod(0o600)
    os.rename(new, path)


def configure(agent, text):
    agent.config_file.write_text(f"""vault {{\n {agent.vault_keys} }}
        auto_auth {{\n method "token_file" {{\n config {{ token_file_path = "@/token" }}\n }}\n }}
        state_dir = "@/state"
        listener "unix" {{ address = "@/agent.sock" }}
        {text}\n""".replace("@/", f"{agent.dir}/"))
    return agent


def test_each_credential_is_refused_at_each_entrance(agent, vault, mount):
    values = credentials(vault, mount, "replaced") | credentials(vault, mount, "current") | {"harmless": uuid.uuid4().hex}
    for name, value in values.items():
        vault.write(f"{mount}/{name}", {"text": f"before {value} after"})
        (agent.dir / name).write_text(f"before {value} after")
    cases = {f"{entrance}-{name}": ENTRANCES[entrance].replace("MOUNT", mount).replace("NAME", name)
             for entrance, name in itertools.product(ENTRANCES, values)}
    templates = "".join(f'template {{\n contents = "{{{{ if file `@/gate` }}}}{{{{ {call} | base64Encode }}}}{{{{ end }}}}"\n'
                        f' destination = "@/{case}"\n perms = "0600"\n}}\n' for case, call in cases.items())
    replace_file(agent.dir / "gate", "")
    replace_file(agent.dir / "token", values["replaced_token"])
    configure(agent, templates).start(env={name: f"before {value} after" for name, value in values.items()})
    for prefix in ("replaced", "current"):
        replace_file(agent.dir / "token", values[f"{prefix}_token"])
        accessor = values[f"{prefix}_accessor"]
        agent.process.wait_for("the token", lambda accessor=accessor: accessor in agent.ask("GET", "status").text)
    replace_file(agent.dir / "gate", "open")

    def is_refused(case):
        subject = f"{mount}/{case.removeprefix('secret-')}:" if case.startswith("secret-") else f"{agent.dir}/{case}:"
        return any(subject in line and "never hands out tokens" in line for line in agent.log().splitlines())

    agent.process.wait_for("every template", lambda: all(agent.read(case) or is_refused(case) for case in cases))
    assert sorted(case for case in cases if agent.read(case)) == sorted(f"{entrance}-harmless" for entrance in ENTRANCES)
    assert not [name for name, value in values.items() if "accessor" not in name and value in agent.log()]


@pytest.mark.parametrize("call", ["file `@/token`", "env `VAULT_TOKEN`", "env `BAO_TOKEN`"])
def test_token_is_refused_before_the_agent_has_used_it(agent, vault, mount, call):
    replace_file(agent.dir / "token", credentials(vault, mount, "own")["own_token"])
    configure(agent, f'template {{\n contents = "{{{{ {call} }}}}"\n destination = "@/out"\n}}')
    assert agent.run("-exit-after-auth", env={"VAULT_TOKEN": "root"}) == 1
    assert "never hands out tokens" in agent.log() and not agent.read("out")


def test_short_token_does_not_hide_an_equal_word(agent, vault, mount):
    replace_file(agent.dir / "token", credentials(vault, mount, "own")["own_token"])
    configure(agent, 'template {\n contents = "{{ env `USER` }}"\n destination = "@/out"\n}')
    assert agent.run("-exit-after-auth", env={"VAULT_TOKEN": "root", "USER": "root"}) == 0
    assert agent.read("out") == "root"
