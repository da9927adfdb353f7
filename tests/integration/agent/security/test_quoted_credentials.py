"""A gateway quotes the request in its error. Operators see its reason, but no credential."""

import json

import pytest
from daemons import Agent, Login, approle, token_file
from servers import wait_until
from vault import FakeVault

REASON = "blocked by rule 7"
NEEDLE = "Zk3mWx9TbV"
CREDENTIAL = f"{NEEDLE}-n2Lp-R8dY-cA4uHs6eKf0g"
BLOCKS = """listener "unix" { address = "@/agent.sock" }
    secret "db" { path = "database/creds/db"  grace = "1s"  allow { user = "@UID" } }"""


def from_file(method, keys, credential):
    return Login(f'method "{method}" {{ config {{ {keys} = "@/credential" }} }}', lambda: {"credential": credential})


def userpass(password):
    return from_file("userpass", 'username = "web"  password_file_path', password)


WRAPPED = approle(lambda: "role", lambda: CREDENTIAL, "auth/approle/role/notes/secret-id")
LOGINS = {
    "secret_id": ("auth/*", approle(lambda: "role", lambda: CREDENTIAL)),
    "escaped_password": ("auth/*", userpass(f'a"\\ <{NEEDLE}')),
    "truncated_jwt": ("auth/*", from_file("jwt", 'role = "web"  path', f"e30.{CREDENTIAL * 20}.c2ln")),
    "token_file": ("auth/*", token_file(CREDENTIAL)),
    "wrapping_lookup": ("sys/wrapping/lookup", WRAPPED),
    "unwrap": ("sys/wrapping/unwrap", WRAPPED),
}


@pytest.fixture
def vault():
    with FakeVault(tls=False) as fake:
        yield fake


@pytest.fixture
def new_agent(scratch, vault, request):
    def new(login=None):
        agent = Agent(scratch, vault.address, login=login).configure(BLOCKS)
        request.addfinalizer(agent.stop)
        return agent
    return new


def quote_requests(vault, path, status):
    def quote(request):
        body = json.dumps(json.loads(request.body or "{}"))
        return {"errors": [f"{REASON}: {request.headers.get('x-vault-token', '')} {body}"]}
    vault.script(path, [{"status": status, "body": quote, "forever": True}])


def reports(agent):
    return agent.log() + agent.ask("GET", "status").text + agent.ask("GET", "health").text


@pytest.mark.quick
@pytest.mark.parametrize("kind", LOGINS)
def test_quoted_login_is_hidden(vault, new_agent, kind):
    path, login = LOGINS[kind]
    vault.model.wrapped[CREDENTIAL] = "secret"
    quote_requests(vault, path, 400)
    agent = new_agent(login)
    if login is not WRAPPED:  # The check does not spend a wrapping token.
        assert agent.run("-check=live") == 1
        assert REASON in agent.log() and NEEDLE not in agent.log()
    agent.launch().wait_log(REASON)
    assert REASON in agent.ask("GET", "status").text
    assert NEEDLE not in reports(agent)


@pytest.mark.parametrize("path", ["database/creds/db", "sys/leases/revoke", "sys/leases/renew"])
def test_quoted_token_is_hidden(vault, new_agent, path):
    agent = new_agent().start()
    (token,) = vault.model.tokens
    quote_requests(vault, path, 502)
    if "renew" in path:  # A restart renews the lease.
        agent.stop()
        agent.launch()
    else:
        agent.ask("POST", "rotate/db")
    agent.wait_log(REASON)
    assert token[4:14] not in reports(agent)
    vault.script(path, [])
    wait_until("the agent to recover", lambda: agent.ask("GET", "health").json()["status"] == "ok")


@pytest.mark.vault
def test_vaults_refusal_is_whole_if_the_password_is_one_of_its_words(stand, scratch, request):
    mount = f"{stand.names.prefix}userpass"
    stand.vault.write(f"sys/auth/{mount}", {"type": "userpass"})
    login = userpass("username")
    login.block = login.block.replace("config", f'mount_path = "auth/{mount}"  config')
    agent = Agent(scratch, stand.pair.bao.address, stand.pair.bao.ca_file, login=login).configure(BLOCKS)
    agent.credentials.clear()  # The search for logged secrets would find Vault's word.
    request.addfinalizer(agent.stop)
    agent.launch().wait_log("the login request failed: invalid username or password")
