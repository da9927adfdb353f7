"""Retries of commands and hooks, on real programs: which process gets a retried signal, and how a long wait is reported."""

import json
import os
import re
import subprocess
import sys
import time
import uuid

import pytest
from daemons import Agent, base_env, bin_dir, token_file
from servers import wait_until
from stand import provision

NEXT_TRY = r'next try by (\d{4}-\S+Z), or run \\?"leasekeeper reload\\?" to try now'

# It prints its process ID once it handles its signals, and exits at the end of its input.
SERVER = """
import os, signal, sys
if sys.argv[1] == "fork" and os.fork():
    sys.exit()
for number in (signal.SIGHUP, signal.SIGTERM):
    signal.signal(number, lambda *_: print("reloaded", flush=True))
print(os.getpid(), flush=True)
sys.stdin.read()
"""


@pytest.fixture
def make_agent(scratch, pair):
    """Return a function that configures an agent with one template, whose secret is a certificate."""
    vault, mount = pair.bao.vault(), f"pki{uuid.uuid4().hex[:8]}"
    provision.mount(vault, mount, "pki")
    vault.write(f"{mount}/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "48h"})
    vault.write(f"{mount}/roles/web", {"allow_any_name": True, "key_type": "ec", "ttl": "10h"})
    vault.write(f"sys/policies/acl/{mount}", {"policy": f'path "{mount}/*" {{ capabilities = ["read", "list", "update"] }}'})
    token = vault.write("auth/token/create", {"policies": [mount], "ttl": "1h"})["auth"]["client_token"]
    contents = json.dumps(f'{{{{ (secret "{mount}/issue/web" "common_name=a.test").Data.serial_number }}}}')

    def make(keys, mode=""):
        agent = Agent(scratch, pair.bao.address, pair.bao.ca_file, mode=mode, login=token_file(token))
        agent.socket = str(agent.state / "operator.sock")
        return agent.configure(f'template {{\n destination = "@/out"\n contents = {contents}\n {keys}\n}}\n')

    return make


def ctl(agent, *words):
    return subprocess.run([os.path.join(bin_dir(), "leasekeeper"), "-socket", agent.socket, *words],
                          capture_output=True, text=True, check=True, timeout=60, env=base_env()).stdout


@pytest.mark.quick
@pytest.mark.parametrize(("start", "name", "is_signalled"),
                         [("late", "HUP", False), ("late", "TERM", True), ("fork", "HUP", True), ("early", "HUP", True)])
def test_retried_signal_spares_only_a_program_that_started_later(make_agent, start, name, is_signalled):
    agent = make_agent(f'on_change {{\n signal = "{name}"\n pid_file = "@/app.pid"\n }}')

    def fail_first_attempt():
        agent.start().wait_log("No such file")
        failed = time.monotonic()
        wait_until("a later start time, which the kernel counts in ticks", lambda: time.monotonic() > failed + 0.03)

    if start != "early":
        fail_first_attempt()
    with ((agent.dir / "app.log").open("w") as log,
          subprocess.Popen([sys.executable, "-c", SERVER, start], stdin=subprocess.PIPE, stdout=log)):
        wait_until("the server's process ID", lambda: agent.read("app.log").endswith("\n"))
        if start == "early":
            fail_first_attempt()
        (agent.dir / "app.pid").write_text(agent.read("app.log"))
        agent.wait_log('" succeeded')
        assert ("so it gets no signal" not in agent.log()) == is_signalled
        agent.wait_file("app.log", 1 + is_signalled)
        ctl(agent, "rotate")
        wait_until("the next run of the hook", lambda: agent.log().count('" succeeded') == 2)
        assert agent.wait_file("app.log", 2 + is_signalled)[1:] == ["reloaded"] * (1 + is_signalled)


@pytest.mark.ci("the status must be read during a wait of nine seconds")
@pytest.mark.parametrize("mode", ["", "agent"], ids=["native", "compatible"])
def test_reload_retries_a_command_that_timed_out_without_a_rotation(make_agent, mode):
    agent = make_agent('command = "echo run >>@/runs; test -e @/repaired || sleep 60"\n command_timeout = "3s"', mode).start()
    wait_until("the timeout", lambda: re.search(NEXT_TRY, agent.log()))
    assert re.search(NEXT_TRY, ctl(agent, "status"))
    assert re.search(NEXT_TRY, agent.status()["health"]["reasons"][0])
    serial = agent.read("out")
    (agent.dir / "repaired").touch()
    ctl(agent, "reload")
    # Without the reload, the command would wait for nine seconds.
    wait_until("the retry", lambda: agent.status()["health"]["status"] == "ok", 6)
    assert (agent.read("runs"), agent.read("out")) == ("run\nrun\n", serial)
