"""Secrets close to Vault's request limit are served, saved and adopted; larger responses are refused in bounded memory."""

import copy
import json
import os
import re
from pathlib import Path

import pytest

import oracle
from shared_fixtures import LOG_DIR
from lease_support import CALM, block, relaunch
from scene import Scene, secret
from servers import OpenBao, provision, wait_until
from stand import Stand


def peak_mib(agent):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{agent.process.pid}/status").read_text())[1]) / 1024


@pytest.fixture
def roomy(scratch, pair):
    """A stand on a server whose storage takes more than raft's default of 1 MiB per entry."""
    servers = copy.copy(pair)
    servers.bao = OpenBao(scratch, "roomy")
    config = Path(servers.bao.folder, "server.hcl")
    config.write_text(config.read_text().replace('storage "raft" {', 'storage "raft" {\n  max_entry_size = 33554432'))
    servers.bao.start()
    stand = Stand(scratch, servers, LOG_DIR)
    try:
        provision.provision_root(stand.vault)
        yield stand
    finally:
        stand.stop()
        servers.bao.stop()


@pytest.mark.vault
def test_large_secrets_are_served_saved_and_adopted(roomy):
    stand = roomy
    stand.provision(**CALM)
    mount = stand.names.kv1_path.split("/")[0]
    # Vault 2.0 accepts at most 1 MiB in one JSON string.
    values = {name: {f"k{i}": chr(97 + i % 26) * 550_000 for i in range(n)} for name, n in (("big", 2), ("huge", 37))}
    policy = stand.vault.read(f"sys/policies/acl/{stand.names.policy}")["data"]["policy"]
    policy += f'\npath "{mount}/*" {{ capabilities = ["read"] }}\n'
    stand.vault.write(f"sys/policies/acl/{stand.names.policy}", {"policy": policy})
    agent = stand.make_agent(log_level="info")
    for name, value in values.items():
        stand.vault.write(f"{mount}/{name}", value)
        agent.config.secrets += block(stand, name, f"{mount}/{name}", f'file "{agent.out}/{name}" {{ }}', user=str(os.geteuid()))
    agent.start()
    versions = agent.versions()

    agent.stop()
    for name in values:
        stand.vault.call("DELETE", f"{mount}/{name}")
        Path(agent.out, name).unlink(missing_ok=True)
    relaunch(agent)
    assert agent.versions() == versions
    for name, value in values.items():
        assert agent.ask("GET", f"/agent/v1/secrets/{name}").json()["data"] == value
        wait_until("the file", Path(agent.out, name).exists)
        assert json.loads(Path(agent.out, name).read_text()) == value


def test_oversized_responses_are_refused_in_bounded_memory(scratch):
    scene = Scene(scratch)
    try:
        names = [f"flood{i}" for i in range(8)]
        for name in names:
            scene.vault.script(f"kv/{name}", [{"huge": 1 << 30, "chunked": name != names[0]}])
            scene.model.kv[f"kv/{name}"] = {"name": name}
        items = '{"request_id":"r","lease_id":"","data":{"a":[' + "{}," * 3_000_000 + "{}]}}"
        scene.vault.script("kv/items", [{"body": items}])
        scene.model.kv["kv/items"] = {"name": "items"}
        scene.start(*(secret(name, f"kv/{name}") for name in [*names, "items"]))
        log = scene.agent.process.log_text()
        assert log.count("the response is larger than 32 MiB") == len(names)
        assert "more than 500000 JSON values" in log
        assert oracle.SANITIZED or peak_mib(scene.agent) < 128
    finally:
        scene.close()
