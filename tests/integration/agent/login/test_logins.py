"""Login methods on the real server: wrong credentials, a changed file, renewals, the end at max_ttl, nothing left behind."""

import codecs
import mmap
import os
import re
from pathlib import Path

import pytest

from lease_support import BEFORE_LOGIN_RETRY, accessor, relaunch, reload, token_lives, user_of, wait_for_log
from login_methods import Cert, Jwt, Kubernetes, Ldap, UserPass
from revocations import assert_token_was_revoked
from servers import wait_until
from secret_search import memory, read_bytes
from login_support import lasting, logins, make


def lives_on(stand, kind):
    """A wrong credential is named, the right one used at once; the token is renewed, and replaced before its max_ttl."""
    class Capped(kind):
        def set_up(self, vault):
            # The first renewal is capped, and the login is due over 5 s before the expiry, which leaves time for the revocation.
            self.token.update(token_ttl="24s", token_max_ttl="36s")
            super().set_up(vault)

    method, agent, made = make(stand, Capped, kind.keep)
    method.put(agent, method.bad())
    agent.launch()
    wait_for_log(agent, method.refusal)
    assert f"login to Vault ({method.kind})" in agent.process.log_text()
    method.put(agent, method.good())
    agent.wait_ready(BEFORE_LOGIN_RETRY)
    assert logins(made, method) == 1
    first = accessor(stand)
    wait_until("a renewal", lambda: made.asked("auth/token/renew-self"), step=0.1)
    assert accessor(stand) == first
    method.put(agent, method.good())
    wait_until("another token", lambda: accessor(stand) != first, step=0.05)
    wait_until("the old one to be gone", lambda: not token_lives(stand, first), step=0.05)
    assert_token_was_revoked(stand.bao, first)
    assert user_of(stand) and agent.health() == 200
    # Vault counts whole seconds: with so short a life a renewal may fall behind max_ttl.
    assert not re.search("renewing the Vault token failed: (?!past the max TTL)", agent.process.log_text())


def leaves_nothing(stand, kind):
    """Once there is a token, its credential stands in the file alone: not in the agent's memory, state or log."""
    method, agent, _ = make(stand, lasting(kind), kind.keep)
    credential = method.good()
    method.put(agent, credential)
    agent.launch()
    agent.wait_ready()
    needle = method.needle(credential).encode()
    # Newer releases of libcurl keep the request in their handle, until the agent frees its spare handles.
    wait_until("the login request to be wiped", lambda: needle not in memory(agent.process.pid), 5)
    for _ in range(2):  # a reload reads all files again, but not this one: no login is due
        found = memory(agent.process.pid)
        assert accessor(stand).encode() in found, "the agent's memory was not read well enough"
        assert needle not in found
        assert needle not in read_bytes(os.path.join(agent.state, "tokens.json"))
        assert needle not in read_bytes(agent.log_file)
        assert reload(agent).status == 200


def outlives_its_file(stand, kind):
    """By default the file is removed, and the next login, after a restart, has what stood in it."""
    method, agent, made = make(stand, lasting(kind))
    credential = method.good()
    method.put(agent, credential)
    agent.launch()
    agent.wait_ready()
    assert method.needle(credential).encode() in read_bytes(os.path.join(agent.state, "tokens.json"))
    wait_until("the file to be gone", lambda: not os.path.exists(os.path.join(agent.conf, "credential")))
    first = accessor(stand)
    agent.stop()
    stand.vault.write("auth/token/revoke-accessor", {"accessor": first})
    agent.launch()
    wait_until("another token", lambda: agent.health() == 200 and accessor(stand) != first, step=0.05)
    assert logins(made, method) == 2


def test_jwt_lives_on(stand):
    lives_on(stand, Jwt)


@pytest.mark.root
@pytest.mark.quick
def test_jwt_leaves_nothing(stand):
    leaves_nothing(stand, Jwt)


def test_jwt_outlives_its_file(stand):
    outlives_its_file(stand, Jwt)


def test_kubernetes_lives_on(stand):
    lives_on(stand, Kubernetes)


@pytest.mark.root
def test_kubernetes_leaves_nothing(stand):
    leaves_nothing(stand, Kubernetes)


def test_userpass_lives_on(stand):
    lives_on(stand, UserPass)


@pytest.mark.root
@pytest.mark.quick
def test_userpass_leaves_nothing(stand):
    leaves_nothing(stand, UserPass)


def test_userpass_outlives_its_file(stand):
    outlives_its_file(stand, UserPass)


def test_ldap_lives_on(stand):
    lives_on(stand, Ldap)


@pytest.mark.root
@pytest.mark.quick
def test_ldap_leaves_nothing(stand):
    leaves_nothing(stand, Ldap)


@pytest.mark.root
def test_cert_leaves_nothing_of_a_replaced_key(stand):
    """The key in use is kept: renewals go over it."""
    method, agent, _ = make(stand, Cert, "reload = true")
    stand.vault.write(f"auth/{method.mount}/certs/notes", {"token_ttl": "1h", "token_max_ttl": "24h"})
    pair = method.good()
    needle = pair[pair.rindex("-----BEGIN"):].splitlines()[1].encode()
    method.put(agent, pair)
    agent.launch()
    agent.wait_ready(30)
    assert needle in memory(agent.process.pid), "the agent's memory was not read well enough"
    first = accessor(stand)
    method.put(agent, method.good())
    wait_until("the old token to be gone", lambda: not token_lives(stand, first), 30, 0.1)
    wait_until("its key to leave the state", lambda: needle not in read_bytes(os.path.join(agent.state, "tokens.json")))
    wait_until("its key to be wiped", lambda: needle not in memory(agent.process.pid), 30, 0.5)
    assert needle not in read_bytes(agent.log_file)


@pytest.mark.parametrize("block", ["method", "vault"])
def test_cert_key_and_ca_may_begin_with_a_byte_order_mark(stand, block):
    method, agent, made = make(stand, Cert)
    method.put(agent, method.good())
    path, env = os.path.join(agent.conf, "credential"), {}
    agent.write_ca(agent.ca_file)  # The original is shared with other tests.
    for file in map(Path, (path, f"{path}-key", agent.ca_file)):
        file.write_bytes(codecs.BOM_UTF8 + file.read_bytes())
    if block == "vault":
        agent.config.method = f'method "cert" {{ mount_path = "auth/{method.mount}" }}'
        env = {"VAULT_CLIENT_CERT": path, "VAULT_CLIENT_KEY": f"{path}-key"}
    agent.write_config()
    agent.launch(env=env)
    agent.wait_ready()
    assert logins(made, method) == 1


def test_cert_lives_on(stand):
    """The pair is another one before the token ends: it is renewed over the old one, and the next login shows the new."""
    lives_on(stand, Cert)


def test_cert_that_ends(stand):
    """Health says so from a third of its life before its end; its successor logs in at once, and the old token goes."""
    method, agent, made = make(stand, Cert)
    stand.vault.write(f"auth/{method.mount}/certs/notes", {"token_ttl": "1h", "token_max_ttl": "24h"})
    method.put(agent, method.good(ttl="20s"))  # 50 s with those that lie before its making
    agent.launch()
    agent.wait_ready()
    first = accessor(stand)
    wait_until("the word of it", lambda: "put a new certificate there" in agent.ask("GET", "/agent/v1/health").text, 15, 0.1)
    assert accessor(stand) == first and agent.health() == 200 and logins(made, method) == 1
    method.put(agent, method.good())
    wait_until("another token", lambda: accessor(stand) != first, 12, 0.05)  # before the certificate expires
    wait_until("the old one to be gone", lambda: not token_lives(stand, first), step=0.1)
    assert "put a new certificate there" not in agent.ask("GET", "/agent/v1/health").text
    assert logins(made, method) == 2


@pytest.mark.fault(21)
def test_cert_that_reloads(stand):
    """With `reload` another pair logs in at once, whenever the old one ends."""
    method, agent, _ = make(stand, Cert, "reload = true")
    stand.vault.write(f"auth/{method.mount}/certs/notes", {"token_ttl": "1h", "token_max_ttl": "24h"})
    method.put(agent, method.good(ttl="2h"))
    agent.launch()
    agent.wait_ready()
    first = accessor(stand)
    method.put(agent, method.good(ttl="1h"))
    wait_until("another token", lambda: accessor(stand) != first, step=0.05)


def test_another_user_after_a_refusal_is_tried_at_once(stand):
    """What a reload corrects is as good as a corrected file."""
    method, agent, made = make(stand, UserPass, UserPass.keep)
    right = agent.config.method
    agent.config.method = right.replace('"notes"', '"nobody"')
    agent.write_config()
    method.put(agent, method.good())
    agent.launch()
    wait_for_log(agent, method.refusal)
    agent.config.method = right
    assert reload(agent).status == 200
    agent.wait_ready(BEFORE_LOGIN_RETRY)
    assert logins(made, method) == 1


def test_read_period_finds_a_change_that_the_kernel_does_not_report(stand):
    """inotify reports no write to a shared mapping while the file is open, just as it reports no remote write on NFS."""
    method, agent, _ = make(stand, lasting(Jwt), Jwt.keep + '  jwt_read_period = "200ms"')
    method.put(agent, method.good())
    claims = method.claims()
    method.claims = lambda: {**claims, "sub": "other"}  # another identity, of the same length
    with open(os.path.join(agent.conf, "credential"), "r+b") as f, mmap.mmap(f.fileno(), 0) as content:
        relaunch(agent)
        first = accessor(stand)
        content[:] = method.good().encode()
        wait_until("another token", lambda: accessor(stand) != first)


def test_cert_of_the_vault_block_after_a_restart(stand):
    """The pair is the one that all requests show; a token that was adopted is still renewed over the one that it was made with."""
    method, agent, made = make(stand, Cert)
    stand.vault.write(f"auth/{method.mount}/certs/notes", {"token_ttl": "16s", "token_max_ttl": "24h"})
    agent.config.method = f'method "cert" {{ mount_path = "auth/{method.mount}" }}'
    agent.write_config()
    path = os.path.join(agent.conf, "credential")
    env = {"VAULT_CLIENT_CERT": path, "VAULT_CLIENT_KEY": f"{path}-key"}
    other = method.good()  # not while the token's 16 s run
    method.put(agent, method.good())
    agent.launch(env=env)
    agent.wait_ready()
    first = accessor(stand)
    agent.stop()
    method.put(agent, other)
    agent.launch(env=env)
    agent.wait_ready()
    renewals = len(made.asked("auth/token/renew-self"))
    wait_until("two renewals", lambda: len(made.asked("auth/token/renew-self")) >= renewals + 2, step=0.1)
    assert accessor(stand) == first and logins(made, method) == 1
    assert "renewing the Vault token failed" not in agent.process.log_text()


@pytest.mark.quick
def test_cert_behind_a_link_to_a_folder(stand):
    """No file there changes when the link is turned to another folder."""
    method, agent, _ = make(stand, Cert, "reload = true")
    stand.vault.write(f"auth/{method.mount}/certs/notes", {"token_ttl": "1h", "token_max_ttl": "24h"})
    path = os.path.join(agent.conf, "pair")
    agent.config.method = method.block(agent, 'reload = true  reload_period = "500ms"').replace("/credential", "/pair/credential")
    agent.write_config()
    for name in ("one", "two"):
        os.mkdir(os.path.join(agent.conf, name))
        agent.ids.give(os.path.join(agent.conf, name), agent.uid, 0o700)
        method.put(agent, method.good(), f"{name}/")
    os.symlink("one", path)
    agent.launch()
    agent.wait_ready()
    first = accessor(stand)
    os.symlink("two", path + ".new")
    os.rename(path + ".new", path)
    wait_until("another token", lambda: accessor(stand) != first, step=0.05)
