"""A keystore follows its password file."""

import json
import subprocess

import pytest
from pki_mount import Pki
from servers import wait_until

CERTIFICATE = """
certificate "web" {
  path = "MOUNT/issue/web"
  common_name = "web.test"
  allow { user = "@UID" }
  file "@/store.p12" { format = "pkcs12"  password_file = "@/password" }
  file "@/other.p12" { format = "pkcs12"  password_file = "@/other-password"  restore = false }
  on_change { exec = ["/bin/sh", "-c", "echo >>@/runs"] }
}"""


@pytest.fixture
def pki(scratch, pair):
    pki = Pki(scratch, pair.bao)
    pki.add_root()
    pki.vault.write(f"{pki.mount}/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    for name in ("password", "other-password"):
        (pki.agent.dir / name).write_text("first\n")
    pki.configure(CERTIFICATE)
    pki.grant_printed_policy()
    pki.agent.start().wait_file("runs")
    return pki


def opens(agent, password, name="store.p12"):
    command = ["openssl", "pkcs12", "-in", agent.dir / name, "-noout", "-passin", "stdin"]
    return subprocess.run(command, input=password, text=True, capture_output=True, check=False).returncode == 0


def saved_manifest(agent):
    records = [json.loads(line) for line in (agent.state / "outputs.jsonl").read_text().splitlines() if "/store.p12" in line]
    return records[-1]["manifest"]


@pytest.mark.quick
def test_changed_password_rewrites_only_its_keystore(pki):
    agent = pki.agent
    versions, manifest = agent.versions(), saved_manifest(agent)
    (agent.dir / "other.p12").unlink()
    (agent.dir / "password").write_text("second\n")
    wait_until("the new password", lambda: opens(agent, "second"))
    pki.wait_health("ok")
    assert agent.versions() == versions and agent.read("runs") == "\n" and not (agent.dir / "other.p12").exists()
    assert saved_manifest(agent) == manifest, "the state would help to guess the password"


def test_hook_of_a_password_from_vault_finds_the_new_keystore(pki):
    agent, path = pki.agent, f"{pki.mount}-kv/password"
    agent.stop()
    pki.vault.write(f"sys/mounts/{pki.mount}-kv", {"type": "kv"})
    pki.vault.write(path, {"p": "second"})
    pki.configure(CERTIFICATE + f"""
secret "password" {{
  path = "{path}"
  file "@/password" {{ format = "raw"  field = "p" }}
  on_change {{ exec = ["/bin/sh", "-c", "cp -f @/store.p12 @/seen.p12; echo >>@/copies"] }}
}}""")
    pki.grant_printed_policy()
    agent.start().wait_file("copies")
    pki.vault.write(path, {"p": "third"})
    assert agent.ask("POST", "rotate/password").status == 202
    agent.wait_file("copies", 2)
    assert opens(agent, "third", "seen.p12")


def test_keystore_stays_while_its_password_file_is_not_utf8(pki):
    agent = pki.agent
    (agent.dir / "password").write_text("second\r\n", encoding="utf-16-le")
    pki.wait_health("degraded", "is not UTF-8 text")
    assert opens(agent, "first") and "is not UTF-8 text" in agent.check().stdout
    (agent.dir / "password").write_text("second\r\n", encoding="utf-8-sig")
    pki.wait_health("ok")
    assert opens(agent, "second") and "begins with a byte order mark" in agent.check().stdout


def test_deleted_password_file_changes_nothing(pki):
    agent = pki.agent
    (agent.dir / "password").unlink()
    (agent.dir / "other-password").write_text("second\n")
    wait_until("the other keystore", lambda: opens(agent, "second", "other.p12"))
    assert opens(agent, "first") and agent.status()["health"]["status"] == "ok"


def test_removed_block_leaves_another_keystore(pki):
    agent = pki.agent
    agent.stop()
    theirs = bytearray((agent.dir / "store.p12").read_bytes())
    theirs[200] ^= 1  # This is inside the certificate.
    (agent.dir / "store.p12").unlink()
    (agent.dir / "store.p12").write_bytes(theirs)
    pki.configure(CERTIFICATE.replace("  file ", "  # file ")).start()
    assert (agent.dir / "store.p12").read_bytes() == theirs and not (agent.dir / "other.p12").exists()
