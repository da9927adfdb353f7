"""A message gives its advice where that advice helps, and not in the ordinary case beside it."""

import os
import socket
import subprocess

import pytest
from agent_support import TEMPLATE
from daemons import Agent, base_env, bin_dir
from scene import secret
from servers import Process

TILDE = "(~ is not expanded; write the full path)"
PROXY = 'api_proxy { use_auto_auth_token = "force" }'
CLIENT = os.path.abspath(f"{bin_dir()}/leasekeeper")


def run(*command):
    return subprocess.run(command, env=base_env(), capture_output=True, text=True, check=False, timeout=60)


def check(agent):
    result = agent.check()
    return result.returncode, result.stdout


@pytest.fixture
def agent(scratch):
    return Agent.as_vault(scratch, "https://127.0.0.1:1")


@pytest.mark.quick
@pytest.mark.parametrize("address", ["0.0.0.0:8100", "[::]:8100"])
@pytest.mark.parametrize("proxy", [PROXY, "cache {}"])
def test_refusal_of_a_proxy_names_its_listener(agent, address, proxy):
    agent.configure(f'{proxy}\nlistener "tcp" {{ address = "{address}"  tls_disable = true }}')
    code, output = check(agent.edit("auto_auth {", 'auto_auth {\n sink "file" { config = { path = "@/sink" } }'))
    assert code == 1 and f"the proxy cannot use listener {address}," in output and "the only output" not in output
    assert "must share the agent's network namespace or use a UNIX socket" in output
    assert (f"also add {PROXY}" in output) == (proxy != PROXY)
    assert check(agent.edit(address, "127.0.0.1:8100").edit(proxy, PROXY))[0] == 0


def test_closed_listener_is_not_blamed_beside_an_open_one(agent):
    agent.configure('cache {}\nlistener "tcp" { address = "0.0.0.0:8100"  tls_disable = true }\nlistener "unix" { address = "@/s" }')
    code, output = check(agent)
    assert code == 1 and "the only output is a proxy" in output
    assert check(agent.edit("cache {}", PROXY))[0] == 0


def test_empty_template_source_is_a_warning(agent):
    agent.configure('template { source = "@/source"  destination = "@/out" }')
    for text in ("", "text"):
        (agent.dir / "source").write_text(text)
        code, output = check(agent)
        assert (code, f'source "{agent.dir}/source" is empty' in output) == (0, not text)


@pytest.mark.parametrize(("block", "status", "has_hint"), [
    ('template { contents = "a"  destination = "~/out" }', 0, True),
    ('template { contents = "a"  destination = "old~/out" }', 0, False),
    ('template { contents = "a"  destination = "@/out"  command = "cat ~/out" }', 0, False),
    ('template { source = "~/source"  destination = "@/out" }', 1, True),
    ('secret "a" { path = "kv/a"  file "~/out" {} }', 1, True),
])
def test_tilde_in_a_path_is_explained(agent, block, status, has_hint):
    code, output = check(agent.configure(block))
    assert (code, TILDE in output) == (status, has_hint), output


@pytest.mark.parametrize(("path", "has_hint"), [("~/role-id", True), ("@/old~/role-id", False)])
def test_missing_credential_file_gets_one_remedy(scratch, path, has_hint):
    agent = Agent(scratch, "https://127.0.0.1:1").configure(TEMPLATE)
    code, output = check(agent.edit(f"{agent.dir}/role-id", path))
    assert (code, TILDE in output, "put it there" in output) == (1, has_hint, not has_hint), output


@pytest.mark.parametrize("is_user", [True, False])
def test_413_names_max_body_bytes_only_where_it_applies(scene, is_user):
    user = os.geteuid() if is_user else 64999
    scene.start(f'proxy "p" {{ allow {{ user = "{user}" }}  path "kv/*" {{ capabilities = ["update"] }} }}\n',
                "limits { max_body_bytes = 65536 }\n")
    advice = "; max_body_bytes in the agent's limits block allows 65536 bytes" if is_user else ""
    for family, address, path, end in ((socket.AF_UNIX, scene.agent.socket, "/v1/kv/a", advice),
                                       (socket.AF_UNIX, scene.agent.socket, "/agent/v1/reload", ""),
                                       (socket.AF_INET, ("127.0.0.1", scene.agent.metrics_port), "/v1/kv/a", "")):
        for framing in ("Content-Length: 65537\r\n\r\n", "Transfer-Encoding: chunked\r\n\r\n10001\r\n"):
            with socket.socket(family) as connection, connection.makefile() as reader:
                connection.settimeout(60)
                connection.connect(address)
                connection.sendall(f"POST {path} HTTP/1.1\r\nHost: localhost\r\n{framing}".encode())
                response = reader.read()
            assert response.startswith("HTTP/1.1 413") and f'["the request\'s body is too large{end}"]' in response


@pytest.mark.parametrize(("option", "advice"), [("-socket", "is given twice"),
                                                ("--socket=a", "is given twice"),
                                                ("-sockets", "exec has no option -sockets")])
def test_socket_option_after_exec(tmp_path, option, advice):
    result = run(CLIENT, "-socket", tmp_path / "s", "exec", option, "--", "true")
    assert result.returncode == 2 and advice in result.stderr


@pytest.mark.root
@pytest.mark.parametrize(("mode", "options", "has_hint"),
                         [("755", [], True), ("700", [], False), ("755", ["-socket", "/run/s"], False)])
def test_exec_suggests_another_socket_only_if_the_default_is_missing(scratch, tmp_path, mode, options, has_hint):
    if run("unshare", "--mount", "true").returncode != 0:
        pytest.skip("needs a mount namespace")
    empty_run = ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o mode={mode} none /run && exec "$@"', "sh"]
    client = [*scratch.ids.prefix(scratch.ids.app), scratch.program(CLIENT, scratch.ids.app), *options]
    process = Process("exec", [*empty_run, *client, "exec", "-env-all", "db", "--", "true"], tmp_path / "log", base_env())
    try:
        process.wait_for("the first note", lambda: "waiting for the agent" in process.log_text())
    finally:
        process.stop()
    assert process.log_text().count("put -socket PATH before exec") == has_hint


@pytest.mark.root
def test_operator_is_sent_to_a_listener_that_gives_no_secret(scene):
    def as_operator(*command):
        return run(*ids.prefix(ids.stranger, [group]), *command)

    ids, group, agent = scene.scratch.ids, 64020, scene.agent
    client, own_socket = scene.scratch.program(CLIENT, ids.stranger), f"{agent.out}/ops.sock"
    agent.prefix = ids.prefix(ids.agent, [ids.app_group, group])
    scene.start(secret("db", None, f'file "{agent.out}/db.json" {{ group = "{ids.app_group}" }}'),
                f'operators {{ group = "{group}" }}\n',
                f'listener "unix" {{ address = "{own_socket}"  socket_group = "{group}" }}\n')
    refused = as_operator(client, "-socket", agent.socket, "status")
    assert refused.returncode == 1 and "needs sudo, or -socket with a listener for the operators group" in refused.stderr
    assert "If that group is leasekeeper-clients, an operator can join it too" in refused.stderr
    commands = ("status", "rotate db", "reload", "get db")
    assert [as_operator(client, "-socket", own_socket, *words.split()).returncode for words in commands] == [0, 0, 0, 1]
    assert "Permission denied" in as_operator("cat", f"{agent.out}/db.json").stderr
    agent.wait_log(f"uid {ids.stranger} requested a rotation of db\n")
    assert "operators group" not in agent.log()
