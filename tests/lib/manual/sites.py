"""Runs a procedure of the manual on the tutorial's site and on a second one, both as printed and after a refused first attempt.

The second site has a userpass login, other names for its mounts and its policy, a role name of 20 characters with hyphens, a PKI role
that names its issuer, and an administrator who shares the agent's policy. It replaces only the names that a reader would evidently
replace, and never repairs a procedure. Write scripts with the manual's names; Host has the site's own as attributes.

A test opts in by taking the fixture `host`, which runs it on each site, and `follow`, which doubles it again:

    from sites import bystanders, follow, host, hosts, prefix, site  # noqa: F401

    def test_leaked_password_is_refused(host, follow, bystanders):  # noqa: F811
        leaked = host.get("db")
        follow(code("password has leaked", "vault lease revoke"))
        assert not host.accepts(leaked) and host.accepts(host.get("db"))
        bystanders.assert_untouched()

- `follow(script)` runs the script once, or first with its first `vault` command refused and then again from the top.
  `follow(script, after_refusal=check)` calls `check()` between the two attempts. For other orders, use refuse() and Host.sh().
- The tests of a module share one host for each site, so a test must leave it working. After a test that fails or also takes the
  fixture `disposable`, the host is discarded. A new one costs several seconds.
- `@on_sites(*APPROLE_SITES)` suits a procedure that exists only for AppRole, and `@on_sites("second")` runs a test on one site.
- Host.sh() runs every line of a script, so cut off a block's variant for Compose. Its `systemctl` stops and starts only the agent.
- Hosts share the database `notes`, so a module that uses these fixtures must not also call new_host().
"""

import contextlib
import itertools
import json
import re
import shutil

import pytest

from manual import tutorial_steps
from stand import provision
from tutorial_host import LONG_ROLE, Host, new_host, prefix  # noqa: F401

NUMBERS = itertools.count()
EVERYTHING = '{ capabilities = ["create", "read", "update", "patch", "delete", "list", "sudo"] }'
# `vault` where the shell or xargs takes it as a command
VAULT_COMMAND = re.compile(r"(?:^|[|&;({]|\b(?:if|until|while|then|do)\b|\bxargs(?: -\S+)*)[ \t]*(?=vault )", re.M)


def enable_login(host, method, mount):
    if f"{mount}/" not in host.vault.read("sys/auth")["data"]:
        host.vault.write(f"sys/auth/{mount}", {"type": method})


def new_person(host, name, *policies):
    """Give a person a userpass login with the password `secret`, and return a token of theirs."""
    enable_login(host, "userpass", host.people_mount)
    host.vault.write(f"auth/{host.people_mount}/users/{name}", {"password": "secret", "token_policies": policies})
    return host.vault.write(f"auth/{host.people_mount}/login/{name}", {"password": "secret"})["auth"]["client_token"]


def new_machine(host, name, policy):
    """Create a login like the agent's, on the same mount. Return its role ID or user name, and its secret ID or password."""
    enable_login(host, host.login_method, host.login_mount)
    settings = {"token_policies": [policy], "token_no_default_policy": True, "token_period": "1h"}
    if host.login_method == "userpass":
        password = provision.random_password()
        host.vault.write(f"auth/{host.login_mount}/users/{name}", {"password": password, **settings})
        return name, password
    role = f"auth/{host.login_mount}/role/{name}"
    host.vault.write(role, settings)
    return host.vault.read(f"{role}/role-id")["data"]["role_id"], host.vault.write(f"{role}/secret-id")["data"]["secret_id"]


def machine_token(host, identity, secret):
    if host.login_method == "userpass":
        response = host.vault.write(f"auth/{host.login_mount}/login/{identity}", {"password": secret})
    else:
        response = host.vault.write(f"auth/{host.login_mount}/login", {"role_id": identity, "secret_id": secret})
    return response["auth"]["client_token"]


def log_in_as_agent(host):
    """Return a new token from the agent's credentials, as a thief or another host would have it."""
    return machine_token(host, *((host.reader.home / name).read_text().strip() for name in ("etc/role-id", "secret-id")))


def is_valid(host, token):
    status = host.vault.raw("POST", "auth/token/lookup", {"token": token})[0]
    assert status in (200, 403)
    return status == 200


def is_revoked(host, serial):
    return host.vault.read(f"{host.pki_mount}/cert/{serial}")["data"]["revocation_time"] != 0


class SecondHost(Host):
    policy, database_mount, kv_mount, pki_mount = "billing-hosts", "sql-prod", "settings", "tls-ca"
    login_method, login_mount, people_mount = "userpass", "machines", "staff"
    issuer = "ca-1"

    def translate(self, text):
        rules = {
            r"(?<=secrets enable )(?=database\b(?![-/]))": f"-path={self.database_mount} ",
            r"(?<=secrets enable )(?=-version=2 kv\b)": f"-path={self.kv_mount} ",
            r"(secrets (?:disable|move|tune)(?: -\S+)* )database\b(?![-/])": rf"\1{self.database_mount}",
            r"(secrets (?:disable|move|tune)(?: -\S+)* )kv\b(?![-/])": rf"\1{self.kv_mount}",
            r"(/(?:roles?|creds|sign|issue)/|allowed_roles=|LEFT\(')notes\b(?!-)": rf"\g<1>{self.role}",
            r"(?<=-)notes(?=-)": self.role,  # in a pattern for the names of database users
            r"""(policy (?:write|read|delete) |policies=|== ")notes\b(?!-)""": rf"\1{self.policy}",
            r"(?<![\w-])database/": f"{self.database_mount}/",
            r"(?<![\w-])kv/": f"{self.kv_mount}/",
            r"\bpki_int\b": self.pki_mount,
            r"\bauth/userpass\b": f"auth/{self.people_mount}",
        }
        if self.login_method == "approle":
            rules[r"\bauth/approle\b"] = f"auth/{self.login_mount}"
        for pattern, replacement in rules.items():
            text = re.sub(pattern, replacement, text)
        return text

    def write_administrator_policy(self):
        """Vault applies only the most specific path, so the agent's rules would take write access away from `*`."""
        status, body = self.vault.raw("GET", f"sys/policies/acl/{self.policy}")
        paths = re.findall(r'^path "(.*?)"', json.loads(body)["data"]["policy"], re.M) if status == 200 else []
        rules = "".join(f'path "{path}" {EVERYTHING}\n' for path in ["*", *paths])
        self.vault.write("sys/policies/acl/administrator", {"policy": rules})

    def run(self, script):
        self.write_administrator_policy()
        return super().run(script)

    def method_block(self):
        settings = {
            "userpass": f'username = "{self.role}"  password_file_path = "SECRET"  remove_password_after_reading = false',
            "approle": 'role_id_file_path = "/etc/leasekeeper/role-id"  secret_id_file_path = "SECRET"',
        }[self.login_method].replace("SECRET", "/run/credentials/leasekeeperd.service/secret-id")
        mount = f'mount_path = "auth/{self.login_mount}"'
        return f'method "{self.login_method}" {{\n    {mount}\n    config {{\n      {settings}\n    }}\n  }}\n'

    def set_up(self, page):
        """Create the logins through the API in place of step 1, and follow the other steps with this site's names."""
        home = self.reader.home
        self.write_administrator_policy()
        (home / ".vault-token").write_text(new_person(self, "admin", "administrator", self.policy))
        for name, content in zip(("etc/role-id", "secret-id"), new_machine(self, self.role, self.policy), strict=True):
            (home / name).touch(0o600)
            (home / name).write_text(content)
        self.reader.env["VAULT_CACERT"] = str(shutil.copy(self.reader.server.ca_file, home / "etc/vault-ca.pem"))
        page, count = re.subn(r'method "approle".*?\n  }\n', self.method_block(), page[page.index("\n## 2. "):], flags=re.S)
        assert count == 1
        self.reader.follow(tutorial_steps(self.translate(page)))
        self.vault.write(f"{self.pki_mount}/issuer/default", {"issuer_name": self.issuer})
        role = f"{self.pki_mount}/roles/{self.role}"
        self.vault.write(role, {**self.vault.read(role)["data"], "issuer_ref": self.issuer})


class SecondAppRoleHost(SecondHost):
    """The second site with an AppRole on its own mount, for the procedures that handle a secret ID."""

    login_method = "approle"


SITES = {"tutorial": ("notes", Host), "second": (LONG_ROLE, SecondHost), "second-approle": (LONG_ROLE, SecondAppRoleHost)}
APPROLE_SITES = ("tutorial", "second-approle")


class Bystanders:
    """Another application and another person, on the same mounts. Each has a token and a database user of another role."""

    def __init__(self, host):
        self.host, vault, name = host, host.vault, f"reports{next(NUMBERS)}"
        password, policy, path = provision.random_password(), f"{host.policy}-{name}", f"{host.database_mount}/creds/{name}"
        host.database.sql(f"CREATE USER {name} IDENTIFIED BY '{password}'; GRANT CREATE USER ON *.* TO {name}")
        vault.write(f"{host.database_mount}/config/{name}", {
            "plugin_name": "mysql-database-plugin", "allowed_roles": name, "username": name, "password": password,
            "connection_url": f"{{{{username}}}}:{{{{password}}}}@tcp(127.0.0.1:{host.database.port})/"})
        vault.write(f"{host.database_mount}/roles/{name}", {
            "db_name": name, "creation_statements": "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'",
            "revocation_statements": "DROP USER IF EXISTS '{{name}}'"})
        vault.write(f"sys/policies/acl/{policy}", {"policy": f'path "{path}" {{ capabilities = ["read"] }}'})
        vault.write(f"{host.pki_mount}/roles/{name}", {"key_type": "ec", "max_ttl": "1h"})
        self.machine = new_machine(host, name, policy)
        self.tokens = {"application": machine_token(host, *self.machine), "person": new_person(host, f"bob-{name}", policy)}
        self.logins = {owner: vault.with_token(token).read(path)["data"] for owner, token in self.tokens.items()}
        self.tokens["administrator"] = (host.reader.home / ".vault-token").read_text()
        self.serial = vault.write(f"{host.pki_mount}/issue/{name}", {"common_name": "localhost"})["data"]["serial_number"]

    def assert_untouched(self):
        for owner, token in self.tokens.items():
            assert is_valid(self.host, token), f"the {owner}'s token is revoked"
        for owner, login in self.logins.items():
            assert self.host.accepts(login), f"the {owner}'s database user is refused"
        assert not is_revoked(self.host, self.serial), "the application's certificate is revoked"
        assert machine_token(self.host, *self.machine)


def with_refusal(script, vault, index=0):
    """Return the script with one `vault` command, by default the first in its text, under a valid token that has no permissions."""
    token = vault.write("auth/token/create", {"policies": ["nothing"], "no_default_policy": True})["auth"]["client_token"]
    position = list(VAULT_COMMAND.finditer(script))[index].end()
    return f"{script[:position]} env VAULT_TOKEN={token} {script[position:]}"


def refuse(host, script, index=0):
    """Run a script of which Vault refuses one command, and return its CompletedProcess."""
    done = host.run(with_refusal(script, host.vault, index))
    assert "Code: 403" in done.stderr, f"Vault refused nothing:\n{script}\n{done.stdout}{done.stderr}"
    return done


class Hosts:
    """Keeps the host of the latest site."""

    def __init__(self, *servers):
        self.servers, self.stack, self.site, self.host = servers, contextlib.ExitStack(), None, None

    def get(self, name):
        if name != self.site:
            self.discard()
            self.host = self.stack.enter_context(new_host(*self.servers, *SITES[name]))
            self.site = name
        return self.host

    def discard(self):
        self.site = None
        self.stack.close()


def in_its_tier(name):
    """Leave the second site to the nightly suites, because it would add minutes to CI. A pytest.param() keeps its own marks."""
    return pytest.param(name, marks=pytest.mark.slow) if isinstance(name, str) and name != "tutorial" else name


def on_sites(*names):
    return pytest.mark.parametrize("site", list(map(in_its_tier, names)), indirect=True, scope="module")


@pytest.fixture(scope="module", params=["tutorial", in_its_tier("second")])
def site(request):
    """The site's name. Its scope makes pytest run the tests site by site."""
    return request.param


@pytest.fixture(scope="module")
def hosts(scratch, pair, prefix):  # noqa: F811
    hosts = Hosts(scratch, pair, prefix)
    yield hosts
    hosts.discard()


@pytest.fixture
def host(request, hosts, site):
    yield hosts.get(site)
    if getattr(request.node, "test_failed", True):
        hosts.discard()


@pytest.fixture
def disposable(hosts, host):
    """Discard the host after the test."""
    yield
    hosts.discard()


@pytest.fixture
def bystanders(host):
    return Bystanders(host)


@pytest.fixture(params=["once", "refused-first"])
def follow(request, host):
    """A function that runs a procedure, and returns the output of its last attempt."""
    def follow(script, after_refusal=lambda: None):
        if request.param == "refused-first":
            refuse(host, script)
            after_refusal()
        return host.sh(script)

    return follow
