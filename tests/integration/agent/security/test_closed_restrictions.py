"""A restriction that the agent cannot honour closes what it restricts, and nothing else."""

import os
from socket import AF_UNIX
from socket import socket as new_socket

import pytest
from agent_support import TEMPLATE, socket_activation
from daemons import Agent
import daemons
from vault import FakeVault

KV = "kv/notes/dbinfo"
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
FORCE = 'api_proxy { use_auto_auth_token = "force" }\n'
PROXY = f'proxy "p" {{ allow {{ user = "@UID" }} path "{KV}" {{ capabilities = ["read"] }} }}\n'
PRIVATE = 'template { destination = "@/private" contents = "a" perm = "0400" }\n'


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def agent(scratch, vault):
    agent = Agent.as_vault(scratch, vault.address)
    yield agent
    agent.stop()


def status_of(agent, path, socket="agent.sock"):
    return daemons.ask(daemons.UnixConnection(str(agent.dir / socket), 60), "GET", f"/v1/{path}").status


def start_degraded(agent, text, cause):
    result = agent.configure(TEMPLATE + SOCKET + text).check()
    assert result.returncode == 1 and cause in result.stdout, result.stdout
    health = agent.start().ask("GET", "health")
    assert health.json()["status"] == "degraded" and cause in health.text and agent.read("out")
    assert agent.ask("POST", "reload").status == 400


def correct(agent, text):
    assert agent.configure(TEMPLATE + SOCKET + text).ask("POST", "reload").status == 200
    agent.process.wait_for("good health", lambda: agent.ask("GET", "health").json()["status"] == "ok")


@pytest.mark.parametrize(("words", "wrong", "right"), [
    (["agent"], 'mode = "0600"', 'socket_mode = "0600"'),
    (["agent"], "tls_require_and_verify_client_cert = true", "tls_require_and_verify_client_cert = false"),
    ([], "tls_require_and_verify_client_cert = true", "tls_require_and_verify_client_cert = true tls_disable = true"),
])
@pytest.mark.quick
def test_only_the_restricted_listener_stays_closed(agent, words, wrong, right):
    agent.words = words
    start_degraded(agent, PROXY + f'listener "unix" {{ address = "@/second" {wrong} }}', "this listener stays closed")
    assert not (agent.dir / "second").exists() and status_of(agent, KV) == 200
    assert agent.edit(wrong, right).ask("POST", "reload").status == 200
    agent.process.wait_for("the advice to restart", lambda: "a reload cannot open it" in agent.ask("GET", "health").text)
    agent.stop()
    assert status_of(agent.start(), KV, "second") == 200


def test_closed_listener_disconnects_the_clients_of_its_socket_unit(agent):
    agent.configure(TEMPLATE + PROXY + SOCKET + 'listener "unix" { address = "@/second" mode = "0600" }')
    agent.prefix += socket_activation(f"{agent.dir}/agent.sock", f"{agent.dir}/second")
    agent.launch().wait_log("second as 4")
    for _ in range(2):
        with new_socket(AF_UNIX) as client:
            client.settimeout(20)
            client.connect(f"{agent.dir}/second")
            assert client.recv(1) == b""
    agent.wait_log("ready: degraded")
    assert status_of(agent, KV) == 200


@pytest.mark.parametrize(("key", "is_overridden"), [
    ("", False), (f'socket_group = "{os.getegid()}"', False), (f'socket_group = "{os.getegid() + 1}"', True)])
def test_group_that_the_socket_unit_overrides_causes_a_warning(agent, key, is_overridden):
    agent.configure(TEMPLATE + PROXY + SOCKET.replace("}", key + " }"))
    agent.prefix += socket_activation(f"{agent.dir}/agent.sock")
    agent.launch().wait_log("agent.sock as 3")
    assert status_of(agent, KV) == 200
    assert ("SocketGroup= in the .socket unit takes precedence" in agent.log()) == is_overridden


def test_proxy_block_starts_although_its_only_listener_is_closed(agent):
    agent.configure(TEMPLATE + PROXY + SOCKET.replace("}", 'owner = "app" }')).start()
    assert "ready: degraded" in agent.log() and agent.read("out") and not (agent.dir / "agent.sock").exists()


@pytest.mark.parametrize(("text", "cause"), [
    (FORCE.replace("}", PROXY.replace("user", 'unti = "a.service" user') + "}"), "opens no proxy"),
    (FORCE + PROXY.replace("proxy", "proxies"), "opens no proxy"),
    (FORCE + PROXY.replace("user", 'unit = "" user'), "this rule grants nothing"),
], ids=["misplaced", "misspelt", "empty"])
def test_damaged_proxy_block_forwards_nothing_until_it_is_corrected(agent, vault, text, cause):
    start_degraded(agent, text, cause)
    assert status_of(agent, KV) == 403 and not vault.requests(KV)
    correct(agent, FORCE + PROXY)
    assert (status_of(agent, KV), status_of(agent, "kv/other")) == (200, 403)


def test_proxy_block_inside_api_proxy_grants_nothing_until_it_is_moved(agent):
    start_degraded(agent, FORCE.replace("}", PROXY + "}"), "move or remove it")
    assert (status_of(agent, KV), status_of(agent, "kv/other")) == (403, 403)
    correct(agent, FORCE + PROXY)
    assert (status_of(agent, KV), status_of(agent, "kv/other")) == (200, 403)


@pytest.mark.quick
def test_template_is_not_rendered_until_it_is_corrected(agent):
    start_degraded(agent, PRIVATE, "this block is disabled")
    assert not agent.read("private")
    correct(agent, PRIVATE.replace("perm", "perms"))
    assert agent.wait_file("private") == ["a"]


def test_one_shot_run_fails_only_if_a_template_is_closed(agent):
    assert agent.configure(TEMPLATE + PRIVATE).run("-exit-after-auth") == 1 and agent.read("out")
    assert agent.configure(TEMPLATE + SOCKET.replace("}", 'mode = "0600" }')).run("-exit-after-auth") == 0


def test_program_does_not_run_as_the_wrong_user(agent):
    agent.configure('env_template "A" { contents = "a" }\nexec { command = ["touch", "@/ran"] run_as = "app" }')
    assert agent.run("-exit-after-auth") == 1 and "ready: degraded" in agent.log() and not (agent.dir / "ran").exists()
    assert agent.edit('run_as = "app"', "").run() == 0 and (agent.dir / "ran").exists()


@pytest.mark.quick
def test_allow_block_switches_off_the_open_proxy(agent):
    rule = f'allow {{ user = "{os.geteuid() + 1}" }}'
    result = agent.configure(FORCE + SOCKET + f'secret "s" {{ path = "{KV}" {rule} }}').check()
    assert result.returncode == 0 and "would bypass the allow block" in result.stdout, result.stdout
    refusal = daemons.ask(daemons.UnixConnection(str(agent.start().dir / "agent.sock"), 60), "GET", f"/v1/{KV}")
    assert refusal.status == 403 and "ignores use_auto_auth_token" in refusal.text
    assert "would bypass the allow block" in agent.log()
    assert agent.edit(rule, "").ask("POST", "reload").status == 200 and status_of(agent, KV) == 200


def test_unused_keys_of_proxy_and_sink_are_reported(agent):
    agent.configure(SOCKET + FORCE.replace("}", 'when_inconsistent = "wait" }') + "cache { size = 1 }")
    result = agent.edit("auto_auth {", 'auto_auth { sinks { sink "file" { config { path = "@/t" colour = 1 } } }').check()
    assert result.returncode == 0 and "Ignored: colour, when_inconsistent, size." in result.stdout, result.stdout


@pytest.mark.parametrize("link_comes_late", [False, True])
def test_sink_spares_the_credential_file_under_another_name(agent, vault, link_comes_late):
    sinks = "".join(f'sink "file" {{ config {{ path = "@/link/{name}" }} }}\n' for name in ("secret-id", "token"))
    agent.configure(FORCE + SOCKET).edit("auto_auth {", "auto_auth {" + sinks)
    if link_comes_late:
        agent.launch().wait_log("writing the sink")
    (agent.dir / "link").symlink_to(".")
    if not link_comes_late:
        agent.launch()
    assert agent.wait_file("token") == ["leasekeeper-placeholder"] and agent.read("secret-id") == "secret"
