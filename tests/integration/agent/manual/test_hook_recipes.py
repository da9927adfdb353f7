"""Hooks that CONFIGURATION.md recommends for setups which a default does not serve, and the setups that rely on those defaults."""

import re
import subprocess
import sys
import time

import pytest

from daemons import Agent, bin_dir
from servers import wait_until

LISTENER = 'listener "unix" { address = "@/agent.sock" }\n'
PASSWORD = 'secret "app" {{ path = "kv/app" refresh = "1s" file "@/password" {{ format = "raw" field = "p" }} on_change {{ {} }} }}\n'
KEYSTORE = """certificate "tls" {
  path = "pki/issue/web"
  common_name = "notes.localhost"
  mint_burst = 5
  file "@/key.p12" { format = "pkcs12"  password_file = "@/password" }
  on_change { exec = ["cp", "-f", "@/password", "@/used"] }
}
"""


@pytest.fixture
def agent(scene):
    """An agent that runs as the caller, so that its hooks can signal the test's programs."""
    scene.model.kv["kv/app"] = {"p": "first-one"}
    agent = Agent(scene.scratch, scene.vault.address, scene.vault.ca_cert, login=scene.agent.login)
    yield agent
    agent.stop()


def keystore_opens(agent, password):
    command = ["openssl", "pkcs12", "-in", agent.dir / "key.p12", "-passin", "stdin", "-noout"]
    return subprocess.run(command, input=password, text=True, capture_output=True, check=False, timeout=60).returncode == 0


def test_hook_of_a_password_applies_it_to_the_keystore(scene, agent):
    hook = f'exec = ["{bin_dir()}/leasekeeper", "-socket", "@/agent.sock", "rotate", "tls"]'
    agent.configure(LISTENER + PASSWORD.format(hook) + KEYSTORE).start()
    wait_until("the first run of the hook", lambda: agent.read("used") and re.search("leasekeeper.* succeeded", agent.log()))
    assert keystore_opens(agent, "first-one")
    scene.model.kv["kv/app"] = {"p": "second-one"}
    wait_until("the new password", lambda: keystore_opens(agent, "second-one"))


def test_password_from_vault_applies_at_once_without_the_certificates_hook(scene, agent):
    agent.configure(LISTENER + PASSWORD.format('exec = ["true"]') + KEYSTORE).start()
    wait_until("the certificate's hook", lambda: agent.read("used") == "first-one")
    scene.model.kv["kv/app"] = {"p": "second-one"}
    wait_until("the new password", lambda: keystore_opens(agent, "second-one"))
    assert agent.read("used") == "first-one"
    assert agent.ask("POST", "rotate/tls").status == 202
    wait_until("the certificate's hook", lambda: agent.read("used") == "second-one")
    assert keystore_opens(agent, "second-one")


def test_kill_in_an_exec_hook_reaches_a_program_that_started_later(agent):
    agent.configure(LISTENER + PASSWORD.format('exec = ["sh", "-c", "kill -HUP $(cat @/pid)"]')).start().wait_log("No such file")
    program = "import os, pathlib, signal, sys; signal.signal(signal.SIGHUP, lambda *_: sys.exit(7)); " \
              "pathlib.Path('pid').write_text(str(os.getpid())); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", program], cwd=agent.dir, stdin=subprocess.PIPE) as server:
        assert server.wait(60) == 7


def test_signal_hook_spares_a_launcher_that_would_die_of_it(agent):
    """Because of the EXIT trap, bash has a handler for HUP, so a handler does not show that a program can reload."""
    agent.configure(LISTENER + PASSWORD.format('signal = "HUP"  pid_file = "@/pid"')).start().wait_log("No such file")
    failed = time.monotonic()
    wait_until("a later start time, which the kernel counts in ticks", lambda: time.monotonic() > failed + 0.03)
    with subprocess.Popen(["bash", "-c", "trap 'rm pid' EXIT; echo $$ >pid; read"], cwd=agent.dir, stdin=subprocess.PIPE) as launcher:
        agent.wait_log('" succeeded')
        launcher.communicate(b"\n", 60)
    assert launcher.returncode == 0


def test_text_that_looks_like_a_variable_needs_a_script_file(agent):
    script = f"printf %s '${{env.STAGE}}' >{agent.dir}/used"
    assert agent.configure(LISTENER + PASSWORD.format(f'exec = ["sh", "-c", "{script}"]')).run("-check") == 1
    assert "${env.STAGE} is not set" in agent.log()
    (agent.dir / "hook").write_text(script)
    agent.configure(LISTENER + PASSWORD.format('exec = ["sh", "@/hook"]')).start()
    wait_until("the hook", lambda: agent.read("used") == "${env.STAGE}")
