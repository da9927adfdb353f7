"""Each common mistake in a first configuration gets a message that leads to its fix."""

import os
import socket

import pytest
from compat_agent import TEMPLATE, CompatAgent
from lease_support import CALM
from servers import wait_until


def wait_log(agent, text):
    wait_until(f"the log to say {text!r}", lambda: text in agent.process.log_text(), 60)


@pytest.mark.root
@pytest.mark.parametrize(("key", "advice"), [("group", "not a member of group 4242; add that group with SupplementaryGroups="),
                                             ("user", "only root can give a file to user 4242; set group")])
def test_owner_that_the_agent_cannot_set(stand, key, advice):
    stand.provision(**CALM)
    agent = stand.make_agent()
    path = os.path.join(os.path.dirname(agent.socket), "out")
    agent.config.top_extra = f'secret "a" {{ path = "{stand.names.kv1_path}"  file "{path}" {{ {key} = "4242" }} }}'
    wait_log(agent.start(ready=False), advice)


def test_plain_http_to_a_tls_port(scratch, pair):
    agent = CompatAgent(scratch, pair.bao.address.replace("https:", "http:")).configure(TEMPLATE).launch()
    try:
        agent.wait_log("this port expects TLS; write https://")
    finally:
        agent.stop()


@pytest.mark.parametrize(("secret_id", "cause"), [("expired", "invalid role or secret ID"), (None, "No such file")])
def test_status_line_shows_a_failed_login(scratch, pair, secret_id, cause):
    root, tag = pair.bao.vault(), f"mistake-{secret_id}".lower()
    root.write(f"sys/auth/{tag}", {"type": "approle"})
    agent = CompatAgent(scratch, pair.bao.address, ca_file=pair.bao.ca_file, role_id=tag, secret_id="expired").configure(TEMPLATE)
    agent.edit('method "approle" {', f'method "approle" {{\n mount_path = "auth/{tag}"')
    if not secret_id:
        (agent.dir / "secret-id").unlink()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(agent.dir / "notify"))
        manager.settimeout(60)
        agent.launch(env={"NOTIFY_SOCKET": str(agent.dir / "notify")})
        try:
            status = next(text for text in (manager.recv(4096).decode() for _ in range(30)) if "STATUS=the login failed" in text)
        finally:
            agent.stop()
    assert cause in status


def test_template_source_that_is_too_large(scratch):
    agent = CompatAgent(scratch, "https://127.0.0.1:1").configure('template { source = "@/large"  destination = "@/out" }')
    (agent.dir / "large").write_text("a" * (2 << 20))
    said = agent.check().stdout
    assert "more than 1 MiB; split it into several templates" in said and "permissions" not in said
