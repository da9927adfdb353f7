"""Records the state directory of a released leasekeeperd, and restores it for a test.

    tests/lib/launch.py tests/lib/frozen_state.py PATH/TO/leasekeeperd VERSION

runs that program with tests/data/state/VERSION/blocks.hcl against the fake Vault, so that every secret is fake.
Beside blocks.hcl it stores state/ and files/, byte for byte as the program left them, and world.json: the clocks,
the paths and what the fake Vault knew. The outputs of `directory` blocks belong below @/sets. They are stored in world.json too,
because Git does not keep the sticky bit that marks a directory of links.
"""

import contextlib
import hashlib
import json
import os
import re
import shutil
import stat
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from agent_support import TOP
from cryptography import x509
from daemons import Agent, UnixConnection, ask
import servers
from vault import FakeVault

SAMPLES = TOP / "tests" / "data" / "state"
READS_OF_A_GLOB = 40  # A page of the proxy's state holds 32 leases.
BOOT_TIMES = {"end_usec", "late_usec", "renew_usec", "last_start_usec", "login_usec", "hidden_login_usec", "at_usec", "since_usec"}


def clocks() -> dict[str, Any]:
    return {
        "boot_id": Path("/proc/sys/kernel/random/boot_id").read_text().strip(),
        "boot_usec": time.clock_gettime_ns(time.CLOCK_BOOTTIME) // 1000,
        "wall_usec": time.time_ns() // 1000,
    }


def leave_actions_pending(agent: Agent) -> None:
    """Rotate "stuck" while its actions fail, so that they are pending and hold the replaced lease."""
    agent.wait_file("ran", 6)
    (agent.dir / "broken").touch()
    before = agent.read("pending-hook.txt")
    assert agent.ask("POST", "rotate/stuck").status == 202
    servers.wait_until("the rotation", lambda: agent.read("pending-hook.txt") != before)
    servers.wait_until("three failing actions", lambda: len(agent.ask("GET", "health").json()["reasons"]) >= 3)


def leave_lease_pending(agent: Agent) -> None:
    """Rotate "db" with a long deliver_after, which a reload sets so that the first lease need not wait for it."""
    assert agent.edit('deliver_after = "1s"', 'deliver_after = "10m"').ask("POST", "reload").status == 200
    assert agent.ask("POST", "rotate/db").status == 202
    agent.wait_log("(rotate) will be delivered")


def leave_watch_and_read_pending(agent: Agent, vault: Any) -> UnixConnection:
    """Open a watch of "unread", and request a read of that secret, which fails. Return the watch, which the agent's stop ends."""
    watch = UnixConnection(agent.socket)
    watch.request("GET", "/agent/v1/watch?name=unread&consumer=watcher")
    assert watch.getresponse().status == 200
    vault.model.forbidden.add("kv/*")
    assert agent.ask("POST", "rotate/unread").status == 202
    servers.wait_until("the read to fail", lambda: agent.ask("GET", "health").json()["reasons"])
    return watch


def leave_exec_connected(agent: Agent) -> servers.Process:
    """Start `leasekeeper exec` of the same release, which the agent's stop records as absent. Return that process."""
    client = Path(agent.program).with_name("leasekeeper")
    started = agent.dir / "started"
    process = servers.Process("exec", [client, "exec", "-socket", agent.socket, "-env", "V=db.username", "--",
                                       "/bin/sh", "-c", f"touch {started}; exec sleep 600"], str(agent.dir / "exec.log"))
    process.wait_for("the program to start", started.exists)
    return process


def proxied_paths(blocks: str) -> Iterator[str]:
    """Yield a path for each rule of the proxy, and many for a rule that ends in "*"."""
    for rule in re.findall(r'path "(.*?)"', blocks):
        if rule.endswith("*"):
            yield from (f"{rule[:-1]}{number}" for number in range(READS_OF_A_GLOB))
        else:
            yield rule


def serve_issuers(vault: Any, default: str, *others: str) -> None:
    """Make these root certificates the issuers of the mount pki."""
    issuers = {}
    for pem in (default, *others):
        number = x509.load_pem_x509_certificate(pem.encode()).serial_number
        name, serial = f"issuer-{number:x}", number.to_bytes((number.bit_length() + 7) // 8, "big").hex(":")
        issuers[name] = {"is_default": pem == default, "serial_number": serial}
        vault.model.ready[f"pki/issuer/{name}/json"] = {"data": {"certificate": pem}}
        vault.model.ready[f"pki/cert/{serial}"] = {"data": {"certificate": pem, "revocation_time": 0}}
    vault.model.ready["pki/issuers/"] = {"data": {"keys": list(issuers), "key_info": issuers}}


def describe_sets(agent: Agent) -> dict[str, dict[str, str]]:
    """Return the links, directories and files below @/sets, with each directory before its entries."""
    entries = {}
    for path in sorted((agent.dir / "sets").rglob("*")):
        entry = {"link": os.readlink(path)} if path.is_symlink() else {"mode": f"{stat.S_IMODE(path.stat().st_mode):04o}"}
        if stat.S_ISREG(path.lstat().st_mode):
            entry["text"] = path.read_text()
        entries[str(path.relative_to(agent.dir))] = entry
    return entries


def restore_sets(agent: Agent, entries: dict[str, dict[str, str]]) -> None:
    for name, entry in entries.items():
        path = agent.dir / name
        path.parent.mkdir(0o755, exist_ok=True)
        if "link" in entry:
            path.symlink_to(entry["link"])
        elif "text" in entry:
            path.write_text(entry["text"])
        else:
            path.mkdir()
    for name, entry in entries.items():  # The directories are read-only, so they are filled first.
        if "mode" in entry:
            (agent.dir / name).chmod(int(entry["mode"], 8))


def freeze(program: str, sample: Path, scratch: Any) -> None:
    blocks = (sample / "blocks.hcl").read_text()
    with FakeVault(tls=False) as vault, contextlib.ExitStack() as watches:
        agent = Agent(scratch, vault.address).configure(blocks)
        agent.program = program
        issuer = Path(vault.model.authority.ca_cert).read_text().strip()
        serve_issuers(vault, issuer)
        try:
            agent.launch().wait_file("db.json")
            servers.wait_until("readiness", lambda: agent.ask("GET", "health").status == 200)
            if "broken" in blocks:
                leave_actions_pending(agent)
            if "deliver_after" in blocks:
                leave_lease_pending(agent)
            for proxied in proxied_paths(blocks):
                assert ask(UnixConnection(str(agent.dir / "agent.sock")), "GET", f"/v1/{proxied}").status == 200
            secrets = {n: agent.ask("GET", f"secrets/{n}?consumer=app").json() for n in ("db", "dbinfo", "tls")}
            if "unread" in blocks:
                watches.callback(leave_watch_and_read_pending(agent, vault).close)
            if "`exec`" in blocks:
                watches.callback(leave_exec_connected(agent).stop)
        finally:
            agent.stop()
        world = {
            **clocks(),
            "address": vault.address,
            "directory": str(agent.dir),
            "uid": os.geteuid(),
            "tokens": list(vault.model.tokens),
            "leases": {lease: facts["token"] for lease, facts in vault.model.leases.items()},
            "secrets": {name: {"version": s["version"], "data": s["data"]} for name, s in secrets.items()},
            "issuer": issuer,
            "sets": describe_sets(agent),
        }
    (sample / "world.json").write_text(json.dumps(world, indent=1) + "\n")
    shutil.copytree(agent.state, sample / "state")
    (sample / "files").mkdir()
    for path in [*agent.dir.glob("*.json"), *agent.dir.glob("*.txt")]:
        shutil.copy(path, sample / "files")


def shift(value: Any, key: str, boot_usec: int, wall_usec: int) -> Any:
    """Move the points in time within a JSON value. Durations, and the markers for "never", stay."""
    if isinstance(value, dict):
        return {k: shift(v, k, boot_usec, wall_usec) for k, v in value.items()}
    if isinstance(value, list):
        return [shift(v, key, boot_usec, wall_usec) for v in value]
    if isinstance(value, int) and value > 0 and key.endswith("_wall_usec"):
        return value + wall_usec
    if isinstance(value, int) and value > 0 and key in BOOT_TIMES:
        return max(1, value + boot_usec)
    return value


def thaw(version: str, agent: Agent, vault: Any) -> Any:
    """Restore a sample as if that release had just exited here, and return its world.json.

    Only the boot ID, the times, Vault's address, the directory and the user ID are changed.
    """
    sample, now = SAMPLES / version, clocks()
    world = json.loads((sample / "world.json").read_text())
    agent.configure((sample / "blocks.hcl").read_text())
    agent.state.mkdir(0o700)
    for path in (sample / "state").iterdir():
        text, name = path.read_text(), path.name
        for key, ours in (("boot_id", now["boot_id"]), ("address", vault.address), ("directory", str(agent.dir))):
            text = text.replace(world[key], ours)
        text = text.replace(f'"uid":{world["uid"]}', f'"uid":{os.geteuid()}')
        text = text.replace(f'"ended":["{world["uid"]}/', f'"ended":["{os.geteuid()}/')
        if name.startswith(("secret-", "tokens", "proxy")):
            deltas = (now[clock] - world[clock] for clock in ("boot_usec", "wall_usec"))
            text = json.dumps(shift(json.loads(text), "", *deltas), separators=(",", ":"))
        if name == "outputs.jsonl":  # A command's ID begins with its length, which includes the directory.
            text = re.sub(r'"id":"\d+:([^"]*)"', lambda found: f'"id":"{len(found[1])}:{found[1]}"', text)
        if name.startswith("owed-"):
            name = f"owed-{hashlib.sha256(json.loads(text)['destination'].encode()).hexdigest()}.json"
        servers.write_private(agent.state / name, text)
    for path in (sample / "files").iterdir():
        servers.write_private(agent.dir / path.name, path.read_text())
    restore_sets(agent, world.get("sets", {}))
    if "issuer" in world:
        serve_issuers(vault, world["issuer"])
    model, end = vault.model, time.monotonic() + 3600
    model.kv["kv/notes/dbinfo"] = world["secrets"]["dbinfo"]["data"]  # in the order in which it was saved
    for token in world["tokens"]:
        model.tokens[token] = model.tokens.pop(model.add_token())
    for lease, token in world["leases"].items():
        model.leases[lease] = {"token": token, "end": end, "max_end": end + 86400, "ttl": 3600, "renewable": True}
    return world


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    run_directory = servers.Scratch("leasekeeper-freeze")
    try:
        freeze(os.path.abspath(sys.argv[1]), SAMPLES / sys.argv[2], run_directory)
    finally:
        run_directory.remove()
