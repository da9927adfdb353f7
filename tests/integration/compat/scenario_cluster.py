"""Scenarios in which the agent's address is one node of a cluster. The relay plays that node."""

import base64
import http.client
import json
from collections.abc import Callable

from scenario_cases import CASES, case, expect_change_arrives
from scenario_fixture import Fixture, Relay, RelayHandler, Response, Skipped, block, free_port, template

from daemons import ask
from programs import is_vault

INDEX = base64.b64encode(b"v1:cluster:5:0:00").decode()


def other_node(f: Fixture, address: tuple[str, int]) -> None:
    class Node(Relay):
        def server_bind(self) -> None:
            self.server_address = address
            super().server_bind()

    node = Node(f.vault)
    f.cleanup.callback(node.server_close)
    f.cleanup.callback(node.shutdown)


def add_header(f: Fixture, name: str, value_for_path: Callable[[str], str]) -> None:
    class Handler(RelayHandler):
        def end_headers(self) -> None:
            self.send_header(name, value_for_path(self.path))
            super().end_headers()

    f.relay.RequestHandlerClass = Handler


def write_then_read(f: Fixture, **settings: str) -> str | int:
    """Start the agent and replace a secret through its proxy. Return the value that is read next, or the error's status."""
    port, path = free_port(), f"/v1/kv/data/{f.name}/b"
    f.configure(template(f.put("a", "one")) + block("api_proxy", use_auto_auth_token="force", **settings) +
                block('listener "tcp"', address=f"127.0.0.1:{port}", tls_disable=True))
    f.started()
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
    f.expect("write", ask(connection, "POST", path, '{"data":{"value":"new"}}').status == 200)
    response = ask(connection, "GET", path)
    return response.json()["data"]["data"]["value"] if response.status == 200 else response.status


@case
def standby_redirects(f: Fixture) -> None:
    """With disable_clustering, a standby redirects every request. Vault Agent 2.0 follows, but its proxied write gets 400."""
    port = free_port()
    other_node(f, ("127.0.0.1", port))
    add_header(f, "Location", lambda path: f"http://127.0.0.1:{port}{path}")
    f.relay.intercept = lambda path, _: None if path.startswith("sys/health") else (307, "")
    f.expect("read", write_then_read(f) == "new")


@case
def name_moves_from_sealed_node(f: Fixture) -> None:
    """A sealed node keeps its connections open after service discovery has moved the name to its successor."""
    if not f.servers.can_mount:
        raise Skipped("it needs a mount namespace")
    hosts, port = f.dir / "hosts", f.relay.server_port
    hosts.write_text("127.0.0.1 vault.test\n")
    other_node(f, ("127.0.0.2", port))
    f.agent.address = f"http://vault.test:{port}"
    f.agent.prefix = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts), *f.agent.prefix]
    f.configure(template(f.put("a", "one")), static_secret_render_interval="2s")
    f.started()
    f.relay.fail(503, "Vault is sealed")
    with hosts.open("r+") as file:  # If the file were empty for a moment, a name server would be asked.
        file.write("127.0.0.2")
    expect_change_arrives(f)


def lagging_standby(expected: str | int, **settings: str) -> Callable[[Fixture], None]:
    """The standby has not yet replicated a write when the first read arrives."""
    def scenario(f: Fixture) -> None:
        secret = f"kv/data/{f.name}/b"
        f.put("b", "old")
        old = f.vault.raw("GET", secret)

        def intercept(path: str, headers: dict[str, str]) -> Response | None:
            index, forwards = headers.pop("X-Vault-Index", ""), headers.pop("X-Vault-Inconsistent", "")
            if path != secret or forwards or sum(e.path == secret for e in f.relay.exchanges) != 1:
                return None
            return (412, json.dumps({"errors": ["required index state not present"]})) if index == INDEX else old

        add_header(f, "X-Vault-Index", lambda path: INDEX if path == f"/v1/{secret}" else "")
        f.relay.intercept = intercept
        f.expect("read", write_then_read(f, **settings), expected)
    return scenario


if is_vault():  # The relay imitates a performance standby of Vault Enterprise.
    CASES |= {
        "lagging_standby.never": lagging_standby("old", enforce_consistency="never"),
        "lagging_standby.fail": lagging_standby(412, enforce_consistency="always", when_inconsistent="fail"),
        "lagging_standby.retry": lagging_standby("new", enforce_consistency="always", when_inconsistent="retry"),
        "lagging_standby.forward": lagging_standby("new", enforce_consistency="always", when_inconsistent="forward"),
    }
