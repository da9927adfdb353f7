"""Spring Cloud Vault on the API proxy and HashiCorp Vault, with the properties and rules of the recipe in docs/PROXY.md."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from jvm import JAVA_OPTIONS
from daemons import Agent
import daemons
import programs
import provision
import servers

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "build/java/cloud-vault"
PLACEHOLDER_LOGIN = ("--spring.cloud.vault.authentication=TOKEN", "--spring.cloud.vault.token=leasekeeper-placeholder")
# The lease lasts an hour, so no stall can end it. These settings make Spring renew it every second.
EARLY_RENEWAL = ("--spring.cloud.vault.config.lifecycle.expiry-threshold=1h", "--spring.cloud.vault.config.lifecycle.min-renewal=1s")


def recipe(language):
    return re.search(rf"^### Spring Cloud Vault\n.*?^```{language}\n(.*?)^```", (TOP / "docs/PROXY.md").read_text(), re.M | re.S)[1]


@pytest.fixture(scope="module")
def classpath():
    subprocess.run(["flock", TOP / "build/java/lock", "mvn", "--batch-mode", "--quiet",
                    "-f", TOP / "tests/clients/java/cloud-vault/pom.xml",
                    f"-Dmaven.repo.local={TOP}/build/java/repository", "compiler:compile", "dependency:build-classpath"],
                   env={"MAVEN_OPTS": " ".join(JAVA_OPTIONS), **os.environ}, check=True)
    return f"{BUILD}/classes:{(BUILD / 'classpath').read_text()}"


@pytest.fixture(scope="module")
def hashicorp_vault(scratch):
    """The pinned Vault, unless VAULT names another. The other tests keep the server that they selected."""
    try:
        with pytest.MonkeyPatch.context() as patch:
            if not programs.is_vault():
                patch.setenv("VAULT", "vault")
                programs.vault_version.cache_clear()
                subprocess.run([TOP / "tests/lib/install/deps.sh", "demo"], check=True)
            server = servers.OpenBao(scratch, "hashicorp")
            server.start()
    finally:
        programs.vault_version.cache_clear()
    yield server
    server.stop()


@pytest.fixture(scope="module")
def vault(hashicorp_vault, postgresql):
    vault = hashicorp_vault.vault()
    vault.write("sys/auth/approle", {"type": "approle"})
    vault.write("auth/approle/role/billing", {"token_policies": "billing", "token_ttl": "24h"})
    vault.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    servers.wait_until("the KV engine to accept writes",
                       lambda: vault.raw("POST", "kv/data/billing", {"data": {"greeting": "hello"}})[0] == 200, 60, 0.1)
    password = provision.random_password()
    postgresql.sql(f"CREATE ROLE billing_vault LOGIN CREATEROLE PASSWORD '{password}'; CREATE DATABASE billing;")
    vault.write("sys/mounts/database", {"type": "database"})
    vault.write("database/config/db", {"plugin_name": "postgresql-database-plugin", "allowed_roles": "billing",
                                       "connection_url": f"postgresql://billing_vault:{password}@127.0.0.1:{postgresql.port}/billing"})
    vault.write("database/roles/billing", {"db_name": "db", "default_ttl": "1h", "revocation_statements": 'DROP ROLE "{{name}}"',
                                           "creation_statements": """CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"""})
    return vault


@pytest.fixture
def agent(scratch, hashicorp_vault, vault):
    """Its policy is the one that it prints for the recipe's rules."""
    role = "auth/approle/role/billing"
    agent = Agent(scratch, hashicorp_vault.address, hashicorp_vault.ca_file, vault.read(f"{role}/role-id")["data"]["role_id"],
                       vault.write(f"{role}/secret-id")["data"]["secret_id"])
    agent.proxy_address = f"127.0.0.1:{servers.free_port()}"
    agent.configure(f"""
        listener "tcp" {{ address = "{agent.proxy_address}" }}
        proxy "billing" {{
          allow {{ user = "@UID" }}
          {recipe("hcl")}
        }}""")
    vault.write("sys/policies/acl/billing", {"policy": daemons.policy_of(agent.config_file)})
    yield agent.start()
    agent.stop()
    print(agent.log()[-3000:])


@pytest.mark.parametrize("login", [(), PLACEHOLDER_LOGIN], ids=["no_token", "placeholder"])
def test_spring_reads_kv_renews_its_lease_and_revokes_it_at_shutdown(classpath, postgresql, agent, login):
    assert "127.0.0.1:8100" in recipe("properties")
    (agent.dir / "application.properties").write_text(recipe("properties").replace("127.0.0.1:8100", agent.proxy_address))
    java = shutil.which("java")  # The PATH of base_env() may lead to an older one.
    command = ["setpriv", "--pdeathsig", "KILL", java, *JAVA_OPTIONS, "-cp", classpath, "example.Billing", *login, *EARLY_RENEWAL,
               "--spring.profiles.active=production", f"--spring.datasource.url=jdbc:postgresql://127.0.0.1:{postgresql.port}/billing"]
    with (agent.dir / "spring.log").open("w") as log:
        spring = subprocess.Popen(command, cwd=agent.dir, env=daemons.base_env(), stdin=subprocess.PIPE, stdout=log, stderr=log)

    def printed(name):
        return re.findall(rf"^{name}=(.*)\n", agent.read("spring.log"), re.M)

    def has_renewed_twice():
        assert spring.poll() is None and not printed("error")
        return printed("user") and printed("event").count("AfterSecretLeaseRenewedEvent") >= 2

    def users():
        return [name for (name,) in postgresql.sql("SELECT rolname FROM pg_roles WHERE rolname LIKE 'v-approle-billing-%'")]

    try:
        servers.wait_until("Spring to renew its lease twice", has_renewed_twice, 300, 0.2)
        assert (printed("greeting"), printed("user")) == (["hello"], users())
        assert "SecretLeaseExpiredEvent" not in printed("event")
        spring.communicate(timeout=120)
        assert spring.returncode == 0
        servers.wait_until("the database user to be dropped", lambda: not users(), 60, 0.2)
        assert "denied" not in agent.log()
    finally:
        spring.kill()
        spring.wait()
        print(agent.read("spring.log")[-6000:])
