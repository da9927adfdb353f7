"""Template functions that depend on the world outside the template: file, optionalSecret and pkiCert."""

import os

import pytest
from plain_agent import PlainAgent
from servers import OpenBao, wait_until


@pytest.fixture(scope="module")
def vault(scratch):
    server = OpenBao(scratch, "openbao-functions")
    server.start()
    client = server.vault()
    client.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    client.write("sys/mounts/kv1", {"type": "kv"})
    client.write("sys/mounts/pki", {"type": "pki"})
    client.write("pki/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "48h"})
    client.write("pki/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    policy = "".join(f'path "{path}" {{ capabilities = ["read", "update"] }}\n' for path in ("kv/*", "kv1/*", "pki/*"))
    client.write("sys/policies/acl/agent", {"policy": policy + 'path "kv1/denied" { capabilities = ["deny"] }'})
    client.write("sys/auth/approle", {"type": "approle"})
    client.write("auth/approle/role/agent", {"token_policies": "agent"})
    wait_until("the KV mount", lambda: client.raw("GET", "kv/data/none")[0] == 404)
    yield client
    server.stop()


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
