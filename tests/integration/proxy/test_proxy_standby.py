"""The agent's own and proxied requests on a standby that lags or redirects."""

import base64
import concurrent.futures
import contextlib
import threading

import pytest
from daemons import Agent
from vault import Authority, FakeVault

KV, LOGIN, LOOKUP = "kv/notes/dbinfo", "auth/approle/login", "auth/token/lookup-self"
ALWAYS = 'enforce_consistency = "always"\n'
LAGS = {"status": 412, "body": {"errors": ["required index state not present"]}}
OPENBAO_LAGS = {"status": 429, "body": {"errors": []}}
NO_FORWARDING = "forwarding via header X-Vault-Inconsistent=forward-active-node disabled in configuration"
DONE = {"status": 204, "body": ""}


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    return Authority(str(tmp_path_factory.mktemp("standby")))


@pytest.fixture
def node(authority):
    with contextlib.ExitStack() as stack:
        yield lambda tls=False, ca=authority: stack.enter_context(FakeVault(tls, ca))


def agent_of(scratch, vault, settings="", mode="proxy"):
    return Agent(scratch, vault.address, vault.ca_cert, mode=mode).configure(f"""
        listener "unix" {{ address = "@/agent.sock" }}
        api_proxy {{ {settings} }}
        proxy "app" {{
            allow {{ user = "@UID" }}
            path "kv/*" {{ capabilities = ["read", "update"] }}
        }}""")


def read(agent):
    return agent.ask("GET", f"/v1/{KV}").status


def write(agent, path=KV):
    return agent.ask("POST", f"/v1/{path}", '{"a":1}').status


def index(number):
    return base64.b64encode(f"v1:c:{number}:0:ab".encode()).decode()


def written(number):
    return {**DONE, "headers": {"X-Vault-Index": index(number)}}


def redirect(standby, address, paths=(LOGIN, LOOKUP, KV, f"sys/internal/ui/mounts/{KV}")):
    for path in paths:
        standby.script(path, [{"status": 307, "headers": {"Location": f"{address}/v1/{path}"}, "body": "", "forever": True}])


@pytest.mark.parametrize(("settings", "has_index", "forwards", "status"), [
    ("", True, True, 200),
    (ALWAYS + 'when_inconsistent = "forward"', True, True, 200),
    (ALWAYS + 'when_inconsistent = "retry"', True, False, 200),
    (ALWAYS + 'when_inconsistent = "fail"', True, False, 412),
    ('when_inconsistent = "fail"', True, True, 200),
    ('enforce_consistency = "never"', False, False, 200),
], ids=["default", "forward", "retry", "fail", "fail-without-always", "never"])
def test_read_names_the_last_write(scratch, node, settings, has_index, forwards, status):
    vault = node()
    agent = agent_of(scratch, vault, settings).start()
    vault.script(KV, [written(7), LAGS, OPENBAO_LAGS])
    assert (write(agent), read(agent)) == (204, status)
    headers = vault.requests(KV)[-1].headers
    assert (headers.get("x-vault-index") == index(7), "x-vault-inconsistent" in headers) == (has_index, forwards)


def test_index_goes_back_after_a_restore_but_not_for_a_late_response(scratch, node):
    vault, arrived, overtaken = node(), threading.Event(), threading.Event()
    agent = agent_of(scratch, vault).start()

    def hold(body):
        arrived.set()
        overtaken.wait(60)
        return body

    vault.model.kv["kv/slow"] = {}
    vault.script("kv/slow", [{"usual": True, "edit": hold, "headers": {"X-Vault-Index": index(9)}}])
    vault.script(KV, [written(10), written(3), DONE])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        slow = pool.submit(write, agent, "kv/slow")
        assert arrived.wait(60)
        assert write(agent) == 204
        overtaken.set()
        assert slow.result() < 300
    assert (write(agent), write(agent)) == (204, 204)
    assert [r.headers.get("x-vault-index") for r in vault.requests(KV)] == [None, index(10), index(3)]


def test_write_is_resent_only_if_vault_refused_it_unread(scratch, node):
    vault = node()
    agent = agent_of(scratch, vault).start()
    vault.script(KV, [written(1)])
    assert write(agent) == 204
    for status, text in ((400, NO_FORWARDING), (412, LAGS["body"]["errors"][0])):
        for error, expected in ((f"unknown key: {text}", status), (text, 204)):
            vault.script(KV, [{"status": status, "body": {"errors": [error]}}, DONE])
            assert write(agent) == expected
    assert "x-vault-inconsistent" not in vault.requests(KV)[-1].headers


def test_standby_redirect_is_followed_to_each_new_active_node(scratch, node):
    standby, first, second = node(tls=True), node(tls=True), node(tls=True)
    second.model = first.model
    redirect(standby, first.address)
    agent = agent_of(scratch, standby).start()
    first.script(KV, [DONE])
    assert write(agent) == 204 and [r.body for r in first.requests(KV)] == ['{"a":1}']
    redirect(standby, first.address, ["kv/missing"])
    first.down()
    second.script(KV, [DONE])
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reading = pool.submit(agent.ask, "GET", "/v1/kv/missing")
        agent.wait_log("polling Vault's health")
        writing = pool.submit(write, agent)
        redirect(standby, second.address, [LOOKUP, "kv/missing"])
        assert (reading.result().status, writing.result()) == (404, 204)
    assert not standby.requests(KV)


def test_redirected_write_is_not_sent_again(scratch, node):
    standby, active = node(), node()
    active.model = standby.model
    agent = agent_of(scratch, standby).start()
    assert read(agent) == 200
    redirect(standby, active.address, [LOOKUP, KV])
    active.script(KV, [DONE])
    assert write(agent) == 502 and not active.requests(KV)
    assert write(agent) == 204 and len(active.requests(KV)) == 1
    standby.script(LOOKUP, [])
    standby.script(KV, [DONE])
    assert write(agent) == 204 and len(active.requests(KV)) == 1


def test_redirect_of_an_engine_is_not_followed(scratch, node):
    vault, active, elsewhere = node(), node(), node()
    agent = agent_of(scratch, vault).start()
    redirect(vault, elsewhere.address, [KV])
    assert write(agent) == 502
    redirect(vault, active.address, [LOOKUP])
    assert write(agent) == 502
    assert elsewhere.connects == 0 and not active.requests(KV) and len(vault.requests(KV)) == 2


@pytest.mark.parametrize("reason", ["plain", "untrusted", "second", "native", "flag", "variable"])
def test_standby_redirect_is_refused(scratch, node, reason):
    standby = node(tls=reason in ("plain", "untrusted"))
    target = between = node(tls=True, ca=None) if reason == "untrusted" else node()
    if reason == "second":
        between = node()
        redirect(between, target.address)
    redirect(standby, between.address)
    agent = agent_of(scratch, standby, mode="" if reason == "native" else "proxy")
    agent.launch(*["-disable-redirects"] * (reason == "flag"), env={"VAULT_DISABLE_REDIRECTS": str(reason == "variable").lower()})
    agent.wait_log("polling Vault's health")
    assert ("certificate" if reason == "untrusted" else f"Vault redirects to {target.address}") in agent.log()
    assert not target.requests()


@pytest.mark.parametrize(("retries", "status"), [(-1, 412), (12, 200)])
def test_num_retries_decides_whether_a_request_is_repeated(scratch, node, retries, status):
    vault = node()
    agent = agent_of(scratch, vault).edit("vault {", f"vault {{\n retry {{ num_retries = {retries} }}").start()
    vault.script(KV, [LAGS])
    assert read(agent) == status


def test_write_waits_while_vault_refuses_connections(scratch, node):
    vault = node()
    agent = agent_of(scratch, vault).start()
    vault.script(KV, [{**DONE, "close": True}, DONE])
    assert write(agent) == 204
    vault.down()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        writing = pool.submit(write, agent)
        agent.wait_log("polling Vault's health")
        vault.up()
        assert writing.result() == 204
    assert [r.body for r in vault.requests(KV)] == ['{"a":1}'] * 2
