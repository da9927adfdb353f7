"""Template functions that depend on the world outside the template: file, optionalSecret and pkiCert."""

import os
import re
import subprocess

import pytest
from plain_agent import PlainAgent
from servers import OpenBao, wait_until


@pytest.fixture(scope="module")
def server(scratch):
    started = OpenBao(scratch, "openbao-functions")
    started.start()
    yield started
    started.stop()


@pytest.fixture(scope="module")
def vault(server):
    client = server.vault()
    client.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    client.write("sys/mounts/kv1", {"type": "kv"})
    client.write("sys/mounts/pki", {"type": "pki"})
    client.write("pki/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "48h"})
    client.write("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    policy = "".join(f'path "{path}" {{ capabilities = ["read", "update"] }}\n' for path in ("kv/*", "kv1/*", "later/*", "pki/*"))
    client.write("sys/policies/acl/agent", {"policy": policy + 'path "kv1/denied" { capabilities = ["deny"] }'})
    client.write("sys/auth/approle", {"type": "approle"})
    client.write("auth/approle/role/agent", {"token_policies": "agent"})
    wait_until("the KV mount", lambda: client.raw("GET", "kv/data/none")[0] == 404)
    return client


@pytest.fixture
def agent(scratch, vault):
    role_id = vault.read("auth/approle/role/agent/role-id")["data"]["role_id"]
    secret_id = vault.write("auth/approle/role/agent/secret-id", {})["data"]["secret_id"]
    made = PlainAgent(scratch, vault.address, vault.ca_file, role_id, secret_id)
    yield made
    made.stop()


def configure(agent, contents, keys="", top=""):
    return agent.configure(f"""
        listener "unix" {{ address = "@/agent.sock" }}
        {top}
        template {{
          contents = "{contents}"
          destination = "@/out"
          perms = "0600"
          {keys}
        }}""")


def wait_for_output(agent, text):
    agent.process.wait_for(f"the output {text!r}", lambda: agent.read("out") == text)


# --- file ---


def test_file_follows_a_kubernetes_volume_an_open_writer_and_a_deletion(agent):
    for version in ("1", "2"):
        (agent.dir / f"..{version}" / "conf").mkdir(parents=True)
        (agent.dir / f"..{version}" / "conf" / "key").write_text(version)
    os.symlink("..1", agent.dir / "..data")
    os.symlink("..data/conf", agent.dir / "conf")
    configure(agent, "{{ file `@/conf/key` }}").start()
    wait_for_output(agent, "1")

    os.symlink("..2", agent.dir / "..data_tmp")
    os.rename(agent.dir / "..data_tmp", agent.dir / "..data")
    wait_for_output(agent, "2")

    with open(agent.dir / "conf" / "key", "ab", buffering=0) as writer:
        writer.write(b"+")
        wait_for_output(agent, "2+")

    (agent.dir / "conf" / "key").unlink()
    agent.wait_log("conf/key failed: No such file or directory")
    assert agent.read("out") == "2+"
    (agent.dir / "conf" / "key").write_text("3")
    wait_for_output(agent, "3")


# --- optionalSecret ---

FAST = 'template_config { static_secret_render_interval = "1s" }'


def health(agent):
    return agent.ask("GET", "health")


@pytest.mark.vault
@pytest.mark.parametrize(("path", "field", "body", "written_at"), [
    ("kv/optional", ".Data.data.k", {"data": {"k": "here"}}, "kv/data/optional"),
    ("kv1/optional", ".Data.k", {"k": "here"}, "kv1/optional"),
])
def test_an_optional_secret_appears_and_disappears(agent, vault, path, field, body, written_at):
    configure(agent, f"{{{{ with optionalSecret `{path}` }}}}{{{{ {field} }}}}{{{{ else }}}}none{{{{ end }}}}", top=FAST).start()
    wait_for_output(agent, "none")
    assert health(agent).json()["status"] == "ok"
    vault.write(written_at, body)
    wait_for_output(agent, "here")
    assert vault.raw("DELETE", written_at)[0] == 204
    wait_for_output(agent, "none")
    assert health(agent).json()["status"] == "ok"
    assert "failed" not in agent.log()


@pytest.mark.vault
def test_an_optional_secret_appears_with_its_mount(agent, vault):
    configure(agent, "{{ (optionalSecret `later/app`).Data.data.k | sprig_default `none` }}", top=FAST).start()
    wait_for_output(agent, "none")
    vault.write("sys/mounts/later", {"type": "kv", "options": {"version": "2"}})
    wait_until("the new mount", lambda: vault.raw("GET", "later/data/app")[0] == 404)
    vault.write("later/data/app", {"data": {"k": "here"}})
    wait_for_output(agent, "here")


def test_one_shot_runs_follow_an_optional_secret(agent, vault):
    configure(agent, "{{ (optionalSecret `kv1/once`).Data.k | sprig_default `none` }}",
              top="template_config { exit_on_retry_failure = true }")
    for method, expected in [("DELETE", "none"), ("DELETE", "none"), ("POST", "here"), ("DELETE", "none")]:
        assert vault.raw(method, "kv1/once", {"k": "here"})[0] == 204
        assert agent.run("-exit-after-auth") == 0, agent.log()
        assert agent.read("out") == expected


@pytest.mark.vault
def test_a_denied_optional_secret_is_an_error(agent):
    configure(agent, "{{ optionalSecret `kv1/denied` }}").launch().wait_log("permission denied")
    assert health(agent).json()["status"] != "ok"
    assert not (agent.dir / "out").exists()


def test_an_outage_does_not_make_an_optional_secret_absent(agent, server, vault):
    vault.write("kv1/outage", {"k": "here"})
    configure(agent, "{{ (optionalSecret `kv1/outage`).Data.k }}", top=FAST).start()
    wait_for_output(agent, "here")
    vault.write("sys/seal", {})
    try:
        agent.wait_log("sealed")
        wait_until("health to report it", lambda: health(agent).json()["status"] != "ok")
        assert agent.read("out") == "here"
    finally:
        server.unseal()
        wait_until("Vault to be active", lambda: vault.raw("GET", "kv1/outage")[0] == 200)


def test_secret_still_fails_for_a_path_that_is_optional_elsewhere(agent):
    other = 'template { contents = "{{ secret `kv1/none` }}" destination = "@/strict" perms = "0600" }'
    configure(agent, "{{ optionalSecret `kv1/none` }}", top=other).launch().wait_log("there is nothing at this path")
    wait_for_output(agent, "<no value>")
    assert not (agent.dir / "strict").exists()


@pytest.mark.parametrize("contents", [
    "{{ with optionalSecret `kv1/first` }}{{ .Data.k }}{{ else }}{{ secret `kv1/fallback` }}{{ end }}",
    "{{ $s := optionalSecret `kv1/first` }}{{ if not $s }}{{ $s = secret `kv1/fallback` }}{{ end }}{{ $s.Data.k }}",
    "{{ (or (optionalSecret `kv1/first`) (secret `kv1/fallback`)).Data.k }}",
])
def test_the_fallback_of_an_existing_optional_secret_is_not_requested(agent, vault, contents):
    vault.write("kv1/first", {"k": "first"})
    assert configure(agent, contents).run("-exit-after-auth") == 0
    assert agent.read("out") == "first"
    assert "fallback" not in agent.log()


def test_check_and_policy_know_optional_secrets(agent):
    configure(agent, "{{ optionalSecret `kv/data/extra` }}")
    policy = subprocess.run([agent.program, "policy", "-config", agent.config], capture_output=True, text=True, check=True).stdout
    assert re.search(r'path "kv/data/extra" {\s+capabilities = \["read"\]', policy), policy
    assert configure(agent, "{{ optionalSecret `auth/token/lookup-self` }}").run("-check") == 1
    assert "never hands out tokens" in agent.log()
