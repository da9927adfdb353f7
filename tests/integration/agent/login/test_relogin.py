"""`leasekeeper relogin` on the real server."""

import contextlib
import os
import signal
import subprocess

import pytest

from lease_support import accessor, relaunch, token_lives, user_of
from login_methods import UserPass
from servers import wait_until
from login_support import lasting, make

import daemons

pytestmark = pytest.mark.vault


def relogin(agent):
    command = [os.path.join(daemons.bin_dir(), "leasekeeper"), "-socket", agent.socket, "relogin"]
    run = subprocess.run(command, capture_output=True, text=True, check=False, timeout=60)
    return run.returncode, run.stdout + run.stderr


@pytest.mark.quick
def test_relogin_applies_a_new_policy_and_a_refusal_keeps_the_token(stand):
    method, agent, _ = make(stand, lasting(UserPass))
    method.put(agent, method.good())
    relaunch(agent)
    first, user = accessor(stand), user_of(stand)
    stand.vault.write(f"auth/{method.mount}/users/notes", {"token_policies": [stand.names.policy, "added"]})
    assert relogin(agent) == (0, "logged in; the leases of the previous token are being replaced\n")
    second = accessor(stand)
    assert "added" in stand.vault.write("auth/token/lookup-accessor", {"accessor": second})["data"]["policies"]
    wait_until("a new database user", lambda: user_of(stand) != user, 30)
    wait_until("the old token to be revoked", lambda: not token_lives(stand, first), 30)

    stand.vault.write(f"auth/{method.mount}/users/notes", {"password": "changed"})
    code, output = relogin(agent)
    assert code == 1 and method.refusal in output
    code, output = relogin(agent)
    assert code == 1 and "could cause a lockout" in output and "the next login is possible in" in output
    assert accessor(stand) == second and agent.status()["token"]["error"] == ""


@pytest.mark.quick
def test_login_completes_after_the_client_disconnects(stand):
    method, agent, _ = make(stand, lasting(UserPass))
    method.put(agent, method.good())
    relaunch(agent)
    first = accessor(stand)
    stand.bao.process.send(signal.SIGSTOP)
    try:
        with contextlib.closing(daemons.UnixConnection(agent.socket)) as client:
            client.request("POST", "/agent/v1/relogin")
            agent.process.wait_for("the request", lambda: "requested a new login" in agent.process.log_text())
        assert accessor(stand) == first  # The agent notices the disconnection before it answers this request.
    finally:
        stand.bao.process.send(signal.SIGCONT)
    agent.process.wait_for("a new token", lambda: accessor(stand) != first)


def test_relogin_names_the_issuer_that_is_not_trusted(scratch, pair):
    agent = daemons.Agent(scratch, pair.bao.address)
    agent.configure('listener "unix" { address = "@/agent.sock" }\nsecret "a" { path = "kv/a"  file "@/a" {} }')
    agent.start(ready=False).wait_log("polling Vault's health")
    issuer = subprocess.run(["openssl", "x509", "-noout", "-subject", "-nameopt", "RFC2253", "-in", pair.bao.ca_file],
                            capture_output=True, text=True, check=True).stdout.strip().removeprefix("subject=")
    code, output = relogin(agent)
    assert code != 0 and f'"{issuer}" (for Vault, in ca_cert)' in output
