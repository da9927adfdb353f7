"""Unmodified Vault clients on the API proxy: the vault or bao command, hvac and Go's api. The Java suite has Spring Cloud Vault."""

import json
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from daemons import base_env
from servers import TOP, bao_program, free_port
from proxy_support import PLAINTEXT, lives, start, wait_revoked
from toolchain import go

pytestmark = [pytest.mark.vault, pytest.mark.root]
PLACEHOLDER = "leasekeeper-placeholder"
RULES = """
    path "{kv2}/data/billing/*" {{ capabilities = ["read", "create", "update", "patch", "delete"] }}
    path "{kv2}/metadata/billing/*" {{ capabilities = ["list"] }}
    path "{transit}/+/billing" {{ capabilities = ["update"] }}
    path "{creds}" {{ capabilities = ["read"] }}"""


class Client:
    """Runs programs as the user whom the proxy admits, with an empty home directory."""

    def __init__(self, stand, rules=RULES, transport="port", token=None):
        self.stand, self.uid, port = stand, stand.ids.stranger, free_port()
        agent = start(stand, rules, f'listener "tcp" {{ address = "127.0.0.1:{port}" }}')
        self.home = Path(stand.scratch.folder(f"{stand.tag}-home", self.uid, 0o700))
        address = f"http://127.0.0.1:{port}" if transport == "port" else f"unix://{agent.socket}"
        self.env = {**base_env(), "HOME": str(self.home), "VAULT_ADDR": address, **({"VAULT_TOKEN": token} if token else {})}

    def run(self, program, *words, status=0):
        command = [*self.stand.ids.prefix(self.uid, [self.stand.ids.app_group]), self.stand.scratch.program(program, self.uid), *words]
        done = subprocess.run(command, capture_output=True, text=True, check=False, cwd="/", env=self.env, timeout=120)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stderr if status else done.stdout

    def vault(self, command, *words):
        return json.loads(self.run(bao_program(), *command.split(), "-format=json", *words))

    def python(self, program, *words):
        """The packages are copied, because a directory above the checkout may be closed to the user."""
        (packages,) = Path(TOP, "build/clients/lib").glob("python3*/site-packages")
        self.env["PYTHONPATH"] = str(shutil.copytree(packages, self.home / "packages",
                                                     ignore=shutil.ignore_patterns("pip*", "setuptools*", "pkg_resources*")))
        return self.run("/usr/bin/python3", "-c", program, *words)


@pytest.mark.parametrize(("transport", "logs_in"), [("socket", False), ("port", True)])
def test_vault_command(stand, transport, logs_in):
    client, kv2 = Client(stand, transport=transport), stand.names.kv2_mount
    assert client.vault("status")["sealed"] is False
    if logs_in:
        client.vault("login", PLACEHOLDER)
        assert [file.read_text() for file in client.home.glob(".*-token")] == [PLACEHOLDER]

    client.vault("kv put", f"{kv2}/billing/api", "a=1", "b=2")
    client.vault("kv patch", "-method=patch", f"{kv2}/billing/api", "b=3")
    assert client.vault("kv get", f"-mount={kv2}", "billing/api")["data"]["data"] == {"a": "1", "b": "3"}
    assert client.vault("kv list", f"{kv2}/billing") == ["api"]
    client.run(bao_program(), "kv", "delete", f"{kv2}/billing/api")
    assert stand.vault.read(f"{kv2}/metadata/billing/api")["data"]["versions"]["2"]["deletion_time"]
    assert "permission denied: no proxy block" in client.run(bao_program(), "kv", "get", f"{kv2}/payroll", status=2)

    encrypted = client.vault("write", f"{stand.transit}/encrypt/billing", f"plaintext={PLAINTEXT['plaintext']}")["data"]
    assert client.vault("write", f"{stand.transit}/decrypt/billing", f"ciphertext={encrypted['ciphertext']}")["data"] == PLAINTEXT

    lease = client.vault("read", stand.names.creds_path)
    assert lease["data"]["username"] in stand.users()
    assert 3000 < client.vault("lease renew", lease["lease_id"])["lease_duration"] <= 3600
    assert client.vault("lease lookup", lease["lease_id"])["data"]["id"] == lease["lease_id"]
    assert lives(stand, lease)
    client.run(bao_program(), "lease", "revoke", lease["lease_id"])
    wait_revoked(stand, lease)


HVAC = """
import json, sys, hvac
kv2, transit, database, role = sys.argv[1:]
client = hvac.Client()
kv, engine = client.secrets.kv.v2, client.secrets.transit
kv.create_or_update_secret("billing/api", {"a": "1", "b": "2"}, mount_point=kv2)
kv.patch("billing/api", {"b": "3"}, mount_point=kv2)
encrypted = engine.encrypt_data("billing", "aGVsbG8=", mount_point=transit)["data"]["ciphertext"]
lease = client.secrets.database.generate_credentials(role, mount_point=database)
print(json.dumps({
    "authenticated": client.is_authenticated(),
    "sealed": client.sys.is_sealed(),
    "kv": kv.read_secret_version("billing/api", mount_point=kv2, raise_on_deleted_version=True)["data"]["data"],
    "keys": kv.list_secrets("billing", mount_point=kv2)["data"]["keys"],
    "decrypted": engine.decrypt_data("billing", encrypted, mount_point=transit)["data"]["plaintext"],
    "lease": lease,
    "renewal": client.sys.renew_lease(lease["lease_id"]),
    "lookup": client.sys.read_lease(lease["lease_id"])["data"]["id"]}))
client.sys.revoke_lease(lease["lease_id"])
client.logout(revoke_token=True)
"""


def check_results(stand, results):
    """Check what the hvac and Go programs have in common. Both revoke their lease."""
    assert (results["kv"], results["decrypted"]) == ({"a": "1", "b": "3"}, PLAINTEXT["plaintext"])
    assert results["renewal"]["lease_id"] == results["lease"]["lease_id"] and 3000 < results["renewal"]["lease_duration"] <= 3600
    assert results["lease"]["data"]["username"].startswith(f"v-approle-{stand.names.database_role}-")
    wait_revoked(stand, results["lease"])


@pytest.mark.parametrize("token", [None, PLACEHOLDER])
def test_hvac(stand, token):
    client, names = Client(stand, token=token), stand.names
    results = json.loads(client.python(HVAC, names.kv2_mount, stand.transit, names.database_mount, names.database_role))
    assert (results["sealed"], results["keys"], results["lookup"]) == (False, ["api"], results["lease"]["lease_id"])
    assert results["authenticated"] == bool(token), "without a token, hvac does not ask the server"
    check_results(stand, results)


@pytest.fixture
def default_mounts(stand):
    """The example uses hvac's default mounts, without the stand's prefix. The root CA is already at pki."""
    stand.mariadb.sql("CREATE USER hvac IDENTIFIED BY 'hvac'; GRANT CREATE USER ON *.* TO hvac")
    stand.vault.write("sys/mounts/database", {"type": "database"})
    stand.vault.write("database/config/db", {"plugin_name": "mysql-database-plugin", "allowed_roles": "app",
                                             "connection_url": f"hvac:hvac@{stand.mariadb.connection}/"})
    stand.vault.write("database/roles/app", {"db_name": "db", "default_ttl": "1h", "revocation_statements": "DROP USER '{{name}}'",
                                             "creation_statements": "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'"})
    stand.vault.write("pki/roles/app", {"allowed_domains": "app.localhost", "allow_bare_domains": True, "key_type": "ec", "ttl": "1h"})
    yield
    stand.vault.call("DELETE", "pki/roles/app")
    stand.vault.call("DELETE", "sys/mounts/database")
    stand.mariadb.sql("DROP USER hvac")


@pytest.mark.usefixtures("default_mounts")
def test_hvac_example_works_with_the_rules_of_its_recipe(stand):
    rules = re.search(r"^### hvac\n.*?^```hcl\n(.*?)^```", Path(TOP, "docs/PROXY.md").read_text(), re.M | re.S)[1]
    client = Client(stand, rules.replace("{", "{{").replace("}", "}}"))
    output = client.python(Path(TOP, "docs/examples/hvac_program.py").read_text())
    user, serial = re.fullmatch(r"database user: (\S+)\ncertificate: (\S+)\n", output).groups()
    assert user in stand.mariadb.users("app")
    assert stand.vault.read(f"pki/cert/{serial}")["data"]["certificate"].startswith("-----BEGIN CERTIFICATE-----")


@pytest.mark.slow
@pytest.mark.skipif(not shutil.which("go"), reason="needs Go 1.27")
def test_go_api_and_its_lifetime_watcher(stand):
    program = Path(TOP, "build/go-proxy-client")
    go(Path(TOP, "tests/clients/vault-api"), "build", "-o", str(program), "./proxy")
    client = Client(stand)
    for settings in ({}, {"VAULT_TOKEN": PLACEHOLDER, "VAULT_ADDR": f"unix://{stand.agent.socket}"}):
        client.env.update(settings)
        results = json.loads(client.run(program, stand.names.kv2_mount, stand.transit, stand.names.creds_path))
        assert results["token"] == PLACEHOLDER
        check_results(stand, results)
