"""docs/SECURITY.md, promise by promise: who can reach what, and where secrets must not stand."""

import base64
import json
import os
import re

import pytest

import provision
from lease_support import accessor, block
from oracle import no_sanitizer
from servers import wait_until
from stand import Peer
from secret_search import agents_token, helper_of, memory, read_bytes, saved_secret_id, what_is_left

CALM = {"default_ttl": "1h", "max_ttl": "24h"}


@pytest.mark.root
@pytest.mark.quick
def test_health_and_metrics_tell_strangers_no_names(stand):
    """A reader hears of what it may read, the port gives labels, an operator hears Vault's words; nobody else does."""
    stand.provision(**CALM)
    agent = stand.make_agent(secrets=block(stand, "gone", stand.names.kv1_mount + "/notes/nothing",
                                           'required = false  on_change { exec = ["/bin/true"] }', user=stand.ids.agent))
    agent.config.secrets += f'template {{ contents = "x"  destination = "{agent.out}/x" }}\n'
    agent.start()
    said = wait_until("the refusal", lambda: [r for r in agent.ask("GET", "/agent/v1/health").json()["reasons"]
                                              if r.startswith("gone: ") and "permission denied" in r], step=0.1)
    assert "403" in said[0] or "permission denied" in said[0]
    stranger = Peer(stand.ids, stand.ids.stranger, [stand.ids.app_group])  # may connect, and has no rule
    for who, names in ((stand.app_peer, {"db", "dbinfo", "tls"}), (stranger, set())):
        health = who.ask(agent.socket, "GET", "/agent/v1/health").json()
        assert health == {"status": "degraded", "reasons": ["1 not named here: nothing valid"]}
        page = who.ask(agent.socket, "GET", "/agent/v1/metrics").text
        assert set(re.findall(r'(?:secret|name|template)="([^"]*)"', page)) == names
        assert "leasekeeper_revocations_total" in page and "permission denied" not in page
    assert set(re.findall(r'secret="([^"]*)"', agent.ask("GET", "/agent/v1/metrics").text)) >= {"db", "gone"}


@pytest.mark.root
@pytest.mark.quick
def test_no_token_within_the_apps_reach(stand):
    stand.start(CALM)
    stand.app.add("a note")
    tokens = agents_token(stand)
    needles = [t.encode() for t in tokens]
    app_pid = stand.app.process.pid
    places = {
        "memory": memory(app_pid),
        "environment": read_bytes(f"/proc/{app_pid}/environ"),
        "command line": read_bytes(f"/proc/{app_pid}/cmdline"),
        "log": read_bytes(stand.app.log),
    }
    requests = [("GET", "/agent/v1/secrets", None), ("GET", "/agent/v1/health", None),
                ("GET", "/agent/v1/metrics", None), ("GET", "/agent/v1/status", None),
                ("POST", "/agent/v1/rotate", None), ("GET", "/v1/auth/token/lookup-self", None),
                ("GET", "/v1/" + stand.names.creds_path, None)]
    requests += [("GET", f"/agent/v1/secrets/{name}?consumer=looker", None) for name in ("db", "dbinfo", "tls")]
    answers = stand.app_peer.ask_all(stand.agent.socket, requests)
    for (method, target, _), answer in zip(requests, answers):
        places[f"{method} {target}"] = (answer.text + json.dumps(answer.headers)).encode()
    for place, content in places.items():
        for needle in needles:
            assert needle not in content, f"the Vault token stands in the app's {place}"
    # What the search is worth: it does find what the app has been granted.
    password = stand.secret("db")["data"]["password"].encode()
    assert password in places["memory"]


@pytest.mark.root
def test_an_operator_sees_no_secret(stand):
    """Status, metrics and health hold all that the agent knows but the secrets."""
    stand.provision(**CALM).start_agent()
    needles = {*agents_token(stand), saved_secret_id(stand), provision.role_id(stand.vault, stand.names),
               stand.secret("db")["data"]["password"], stand.secret("tls")["data"]["private_key"].splitlines()[1]}
    for target in ("status", "metrics", "health", "secrets"):
        answer = stand.agent.ask("GET", "/agent/v1/" + target)
        assert answer.status == 200
        assert not [n for n in needles if n in answer.text + json.dumps(answer.headers)], target


@pytest.mark.root
def test_the_apps_open_files_lead_nowhere_secret(stand):
    stand.start(CALM)
    pid = stand.app.process.pid
    for fd in os.listdir(f"/proc/{pid}/fd"):
        try:
            target = os.readlink(f"/proc/{pid}/fd/{fd}")
        except FileNotFoundError:
            continue
        assert not target.startswith((stand.agent.conf, str(stand.agent.state))), target
    with open(f"/proc/{pid}/status", encoding="utf-8") as f:
        status = dict(line.split(":\t", 1) for line in f if ":\t" in line)
    assert set(status["Uid"].split()) == {str(stand.ids.app)}
    assert int(status["CapEff"], 16) == 0


@pytest.mark.root
@pytest.mark.quick
def test_state_and_configuration_are_closed_to_the_app(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.config.db_extra = f'file "{agent.out}/db.json" {{ format = "json" }}'
    agent.start()
    paths = [agent.conf, agent.config_file, os.path.join(agent.conf, "role-id"), agent.state,
             os.path.join(agent.out, "db.json"), stand.bao.folder, stand.bao.keys, stand.mariadb.data,
             stand.mariadb.client_config, stand.mariadb.general_log,
             f"/proc/{agent.process.pid}/mem", f"/proc/{agent.process.pid}/environ"]
    paths += [os.path.join(agent.state, name) for name in os.listdir(agent.state)]
    for path in paths:
        assert os.path.exists(path), path
    assert set(stand.app_peer.touch(*paths).values()) == {"PermissionError"}
    for name in os.listdir(agent.state):
        assert os.stat(os.path.join(agent.state, name)).st_mode & 0o077 == 0


@pytest.mark.fault(38)
@pytest.mark.root
def test_peer_denied(stand):
    """Another user gets 403, and cannot tell a forbidden name from an unknown one."""
    stand.provision(**CALM).start_agent()
    targets = ["/agent/v1/secrets/db", "/agent/v1/secrets/tls", "/agent/v1/secrets/nothing",
               "/agent/v1/watch?name=db&consumer=x", "/agent/v1/status"]
    answers = stand.stranger.ask_all(stand.agent.socket, [("GET", t, None) for t in targets])
    assert [a.status for a in answers] == [403] * len(targets)
    assert answers[0].text.replace("db", "NAME") == answers[2].text.replace("nothing", "NAME")
    for path, body in (("secrets/db/ack", {"version": 1, "consumer": "x"}),
                       ("secrets/db/reject", {"version": 1, "consumer": "x", "reason": "denied"}), ("rotate", None)):
        assert stand.stranger.ask(stand.agent.socket, "POST", f"/agent/v1/{path}", body).status == 403
    assert stand.stranger.ask(stand.agent.socket, "GET", "/agent/v1/secrets").json() == {"secrets": []}


@pytest.mark.root
@pytest.mark.quick
def test_the_app_is_no_operator(stand):
    stand.provision(**CALM).start_agent()
    for method, target in (("GET", "/agent/v1/status"), ("POST", "/agent/v1/rotate"), ("POST", "/agent/v1/rotate/db")):
        assert stand.app_peer.ask(stand.agent.socket, method, target).status == 403


@pytest.mark.fault(38)
@pytest.mark.root
def test_who_is_outside_the_group_cannot_connect(stand):
    stand.provision(**CALM).start_agent()
    info = os.stat(stand.agent.socket)
    assert info.st_mode & 0o777 == 0o660
    assert info.st_gid == stand.ids.app_group
    with pytest.raises(PermissionError):
        stand.outsider.ask(stand.agent.socket, "GET", "/agent/v1/health")


@pytest.mark.root
@pytest.mark.quick
def test_a_rule_by_supplementary_group(stand):
    """allow { group } counts the groups that the kernel tells of, not the first alone."""
    stand.provision(**CALM)
    agent = stand.make_agent(secrets="".join(
        f'secret "{name}" {{ path = "{stand.names.kv1_path}"\nallow {{ group = "{group}" }} }}\n'
        for name, group in (("shared", stand.ids.app_group), ("unshared", stand.ids.openbao))))
    agent.start()
    assert stand.stranger.ask(agent.socket, "GET", "/agent/v1/secrets/shared").status == 200
    assert stand.stranger.ask(agent.socket, "GET", "/agent/v1/secrets/unshared").status == 403
    assert stand.stranger.ask(agent.socket, "GET", "/agent/v1/secrets/db").status == 403


@pytest.mark.root
@pytest.mark.quick
def test_root_needs_a_rule_like_anybody_else(stand):
    stand.provision(**CALM).start_agent()
    assert stand.agent.ask("GET", "/agent/v1/secrets/db").status == 403
    assert stand.agent.ask("GET", "/agent/v1/status").status == 200


@pytest.mark.ci("the leases last 4 s")
def test_no_secret_in_log(stand):
    """At the most talkative level, through minting, rotation, a wrapped login and a reject: not one secret stands in a log."""
    note = provision.random_password()
    stand.provision(default_ttl="4s", max_ttl="8s", quota=False, dbinfo={**stand.dbinfo(), "note": note})
    agent = stand.make_agent(certificate_path=stand.names.issue_path)
    agent.write_config()
    agent.write_credentials()
    secrets = {note, read_bytes(os.path.join(agent.conf, "secret-id")).decode().strip()}
    agent.launch()
    agent.wait_ready()
    watch = stand.watch("db", "dbinfo", "tls")
    stand.start_app()
    watch.wait_for_version("db", 1)
    watch.wait_for_version("tls", 1)
    stand.app.add("a note")
    stand.agent.ask("POST", "/agent/v1/rotate")
    watch.wait_for_version("db", 3)
    watch.wait_for_version("tls", 2)
    stand.vault.write("sys/leases/revoke-prefix/" + stand.names.creds_path, {"sync": True})
    wait_until("the app to work again", lambda: stand.app.ask("GET", "/api/v1/notes").status == 200)

    secrets |= {provision.role_id(stand.vault, stand.names), saved_secret_id(stand)}
    secrets |= set(agents_token(stand))
    for version in watch.secrets("db"):
        secrets.add(version["data"]["password"])
    for version in watch.secrets("tls"):
        secrets.update(line for line in version["data"]["private_key"].splitlines() if not line.startswith("-"))
    assert len(secrets) > 10
    for log in stand.logs():
        text = read_bytes(log).decode(errors="replace")
        assert len(text) > 200, f"{log} says nothing at that level"
        for secret in secrets:
            assert secret not in text, f"a secret stands in {log}"


@pytest.mark.root
@no_sanitizer("its leak checker must trace the process")
@pytest.mark.quick
def test_the_agent_leaves_no_core_and_is_not_dumpable(stand):
    """Nor does the app."""
    stand.start(CALM)
    for part in (stand.agent, stand.app):
        pid = part.process.pid
        with open(f"/proc/{pid}/limits", encoding="utf-8") as f:
            core = next(line for line in f if line.startswith("Max core file size"))
        assert core.split()[4:6] == ["0", "0"], part.process.name
        # The kernel gives the files of an undumpable process to root.
        assert os.stat(f"/proc/{pid}/mem").st_uid == 0, part.process.name


def private_number(pem):
    """A key on P-256. Return: its number as its PEM, as DER, and as OpenSSL reckons with it."""
    text = "".join(line for line in pem.splitlines() if not line.startswith("-"))
    der = base64.b64decode(text)
    begin = der.index(b"\x04\x20") + 2  # an octet string of 32 bytes (RFC 5915)
    number = der[begin:begin + 32]
    return text[(begin + 2) // 3 * 4:(begin + 32) // 3 * 4].encode(), number, number[::-1]


@pytest.mark.root
def test_what_was_replaced_is_gone_from_the_memory(stand):
    """Of password, key, token and secret-id no piece is left in the agent, its helper and the app, once the next are in use."""
    stand.start(CALM, grace="1s")
    agent, token = stand.agent, accessor(stand)
    stand.app.notes(tls=True)
    pids = {"agent": agent.process.pid, "helper": helper_of(agent), "app": stand.app.process.pid}
    pem, der, reckoned = private_number(stand.secret("tls")["data"]["private_key"])
    old = {"password": stand.secret("db")["data"]["password"].encode(), "pem": pem, "der": der, "reckoned": reckoned,
           "secret-id": saved_secret_id(stand).encode(), "token": agents_token(stand)[0].encode()}
    if old["token"].startswith(b"hvs."):  # Vault's tokens have their beginning and their end in common
        old["token"] = old["token"][10:50]
    versions = agent.versions()
    assert what_is_left(pids["agent"], old) >= {"password", "pem", "secret-id", "token"}
    assert what_is_left(pids["app"], old) >= {"password", "reckoned"}

    agent.write_credentials()
    stand.vault.write("auth/token/revoke-accessor", {"accessor": token})
    assert agent.ask("POST", "/agent/v1/rotate").status == 202
    wait_until("the next ones", lambda: accessor(stand) != token and saved_secret_id(stand).encode() != old["secret-id"]
               and all(agent.versions()[n] != versions[n] for n in ("db", "tls")))
    wait_until("the old user's end", lambda: len(stand.users()) == 1)
    for name, pid in pids.items():
        wait_until(f"the last piece to go from the {name}", lambda pid=pid: not what_is_left(pid, old), step=0.5)
