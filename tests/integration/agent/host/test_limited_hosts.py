"""On a host that lacks a feature, the agent falls back safely, or -check names the setting that needs the feature."""

import http.client
import os
import re
import signal
import subprocess
import tempfile
from pathlib import Path

import daemons
import pytest
import servers
from daemons import Agent
from limited_host import without
from agent_support import TOP
from oracle import no_sanitizer
from preload import preload
from vault import FakeVault

KV = "kv/notes/dbinfo"
SOCKET = 'listener "unix" { address = "@/agent.sock" }\n'
OPEN_PROXY = 'api_proxy { use_auto_auth_token = "force" }\n'
USER_RULE = 'allow { user = "@UID" }'
SIGNAL_HOOK = 'on_change { signal = "TERM"  pid_file = "@/pid" }'
SANDBOXED = ('template { contents = "{{ file `@/box/in` }}"  destination = "@/out"\n'
             '  sandbox_path = "@/box"  command = "echo >>@/runs" }\n')
HIDES_PROC = [pytest.mark.root, no_sanitizer("the sanitizers need /proc")]
NO_PROC = pytest.param("proc", marks=HIDES_PROC)


@pytest.fixture
def agent(scratch):
    with FakeVault(tls=False) as vault:
        agent = Agent.as_vault(scratch, vault.address)
        (agent.dir / "box").mkdir()
        yield agent
        agent.stop()


@pytest.fixture
def application():
    """A process for signal hooks. If the tests run as root, it belongs to another user."""
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, user=os.geteuid() or 64021) as process:
        yield process


def secret(body):
    return f'secret "info" {{\n path = "{KV}"\n file "@/info" {{}}\n {body}\n}}\n'


def tcp_listener(port):
    return f'listener "tcp" {{ address = "127.0.0.1:{port}"  tls_disable = true  agent_api {{ enable_quit = true }} }}\n'


def check_reports(agent, text, env=None):
    """Return whether -check reports an unusable setting with this text. Otherwise the check must pass."""
    code = agent.run("-check", env=env)
    assert code == (1 if text in agent.log() else 0), agent.log()
    return code == 1


def status_on(port, path, method="GET"):
    return daemons.ask(http.client.HTTPConnection("127.0.0.1", port, timeout=60), method, path).status


@pytest.mark.parametrize("missing", [
    "nothing", "sock_diag", "netlink", "inotify", "threads", "new_kernel", NO_PROC,
    pytest.param("prctl", marks=no_sanitizer("the leak checker needs prctl")),
    pytest.param("new_sandbox", marks=pytest.mark.quick),
    pytest.param("netlink+prctl+inotify+new_sandbox+proc", marks=HIDES_PROC),
])
def test_ordinary_configuration_works_without(agent, application, missing):
    port = servers.free_port()
    key = "rsa-2048" if "threads" in missing or "new_sandbox" in missing else "ec-p256"  # RSA is slow, and uses a thread.
    certificate = f'certificate "tls" {{ path = "pki/sign/web"  common_name = "localhost"  key_type = "{key}"  file "@/pem" {{}} }}'
    (agent.dir / "pid").write_text(str(application.pid))
    (agent.dir / "box/in").write_text("first")
    agent.prefix += without(missing)
    agent.configure(OPEN_PROXY + tcp_listener(port) + SANDBOXED + secret(SIGNAL_HOOK) + certificate)
    assert agent.run("-check") == 0, agent.log()

    agent.start().wait_file("runs")
    assert agent.read("out") == "first"
    assert "PRIVATE KEY" in "".join(agent.wait_file("pem"))
    assert application.wait(60) == -signal.SIGTERM
    assert status_on(port, f"/v1/{KV}") == 200
    assert status_on(port, "/agent/v1/status") == 403
    (agent.dir / "box/in").write_text("second")
    agent.process.wait_for("the changed file to be rendered", lambda: agent.read("out") == "second")
    assert status_on(port, "/agent/v1/quit", "POST") == 200
    assert agent.wait() == 0


@pytest.mark.parametrize(("missing", "status"), [("nothing", 200), ("sock_diag", 403)])
def test_user_rule_on_a_port_needs_sock_diag(agent, missing, status):
    port = servers.free_port()
    agent.prefix += without(missing)
    agent.configure(SOCKET + tcp_listener(port) + secret(USER_RULE))
    assert check_reports(agent, '"info" matches nobody on listener "tcp"') == (status == 403)
    agent.start()
    assert status_on(port, "/agent/v1/secrets/info") == status
    assert status_on(port, f"/v1/{KV}") == status
    assert agent.ask("GET", "secrets/info").status == 200


@no_sanitizer("a library is preloaded")
@pytest.mark.parametrize("rule", [USER_RULE, f'allow {{ group = "{os.getegid()}" }}'], ids=["user", "group"])
def test_unidentified_caller_matches_no_rule(agent, rule):
    gvisor = {"LD_PRELOAD": preload("own_peer")}
    assert check_reports(agent.configure(SOCKET + secret(rule)), '"info" matches nobody on listener "unix"', gvisor)
    for env, status in ((gvisor, 403), ({}, 200)):
        agent.start(env).wait_file("info")
        assert [agent.ask("GET", path).status for path in ("secrets/info", "status")] == [status, status]
        assert ("degraded" in agent.ask("GET", "health").text) == (status == 403)
        agent.stop()


@no_sanitizer("a library is preloaded")
def test_unidentified_caller_may_use_an_open_proxy(agent):
    gvisor = {"LD_PRELOAD": preload("own_peer")}
    assert agent.configure(SOCKET + OPEN_PROXY + secret("")).run("-check", env=gvisor) == 0
    agent.start(gvisor)
    assert daemons.ask(daemons.UnixConnection(str(agent.dir / "agent.sock")), "GET", f"/v1/{KV}").status == 200


@pytest.mark.parametrize("missing", ["nothing", "new_kernel", NO_PROC])
def test_unit_rule_needs_proc(agent, missing):
    agent.prefix += without(missing)
    agent.configure(SOCKET + secret('allow { unit = "web.service" }'))
    assert check_reports(agent, '"unit" in the allow block of "info"') == (missing == "proc")


@pytest.mark.parametrize("missing", ["nothing", "new_sandbox", "threads"])
def test_host_name_needs_threads(agent, missing):
    """-check starts a thread, but looks nothing up."""
    agent.prefix += without(missing)
    agent.configure(secret("")).edit("127.0.0.1", "vault.invalid")
    assert check_reports(agent, "the Vault address cannot be resolved") == (missing == "threads")


@pytest.mark.parametrize("missing", ["nothing", NO_PROC])
def test_link_out_of_the_sandbox_is_refused(agent, missing):
    (agent.dir / "boxed").write_text("outside")
    (agent.dir / "box/inside").write_text("inside")
    (agent.dir / "box/in").symlink_to("../boxed")
    agent.prefix += without(missing)
    agent.configure(SANDBOXED).launch().wait_log("is outside sandbox_path")
    agent.stop()
    assert agent.read("out") == ""
    (agent.dir / "box/in").unlink()
    (agent.dir / "box/in").symlink_to("inside")
    assert agent.start().wait_file("out") == ["inside"]


@pytest.mark.root
@pytest.mark.parametrize("missing", ["new_kernel", NO_PROC])
def test_pid_file_names_only_a_process_of_its_owner(agent, application, missing):
    pid_file = agent.dir / "pid"
    pid_file.write_text(str(application.pid))
    os.chown(pid_file, 64022, -1)
    agent.prefix += without(missing)
    agent.configure(secret(SIGNAL_HOOK)).launch().wait_log(f"process {application.pid}")
    assert application.poll() is None
    os.chown(pid_file, 64021, -1)
    assert application.wait(60) == -signal.SIGTERM


@no_sanitizer("a sanitized agent stays dumpable")
def test_runner_writes_no_core_file_without_prctl(agent):
    agent.prefix += ["sh", "-c", 'ulimit -Sc "$(ulimit -Hc)" && exec "$@"', "sh", *without("prctl")]
    agent.configure('template { contents = "x"  destination = "@/out"  command = "grep core /proc/$PPID/limits >@/limit" }')
    assert agent.start().wait_file("limit")[0].split()[4] == "0"


def test_state_stays_in_memory_without_a_tmpfs(agent):
    agent.words = []
    with tempfile.TemporaryDirectory(dir="/var/tmp") as disk:
        agent.configure(SOCKET + secret(USER_RULE), state_dir=False).start({"RUNTIME_DIRECTORY": disk})
        assert agent.ask("GET", "secrets/info").status == 200
        assert agent.stop() == 0
        assert "there is no writable tmpfs" in agent.log()
        assert os.listdir(disk) == []

        agent.start({"RUNTIME_DIRECTORY": str(agent.dir)}).stop()
        assert list(agent.dir.glob("state-*/tokens.json"))

        assert agent.configure(f'state_dir = "{disk}"\n' + secret(""), state_dir=False).run("-check") == 1
        assert f"state_dir {disk} is not on tmpfs" in agent.log()


def test_units_let_the_agent_open_its_own_netlink_socket():
    """Red Hat's SELinux policy lets systemd create no netlink socket for a service."""
    units = Path(TOP, "systemd")
    assert set(re.findall(r"^Listen\w+", (units / "leasekeeperd.socket").read_text(), re.MULTILINE)) == {"ListenStream"}
    assert re.search(r"^RestrictAddressFamilies=.* AF_NETLINK", (units / "leasekeeperd.service.in").read_text(), re.MULTILINE)
