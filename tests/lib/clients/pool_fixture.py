"""A database, a Vault role and an agent for testing connection pools, with the rotation scenarios that every pool must pass.

The scenarios watch only the database, so the pool can be in any language. Its load runs `PoolFixture.insert` in transactions, and
counts its own failures.
"""

import itertools
import time
from typing import Any, Self

from daemons import Agent
from postgresql import PostgreSql
from servers import wait_until
import provision

_numbers = itertools.count(1)

POLICY = """
path "MOUNT/creds/app" { capabilities = ["read"] }
path "MOUNT/static-creds/fixed" { capabilities = ["read"] }
path "MOUNT-kv/*" { capabilities = ["read"] }
path "sys/leases/*" { capabilities = ["update"] }
"""


class PoolFixture:
    """The agent serves the secret "db" to the calling user on `socket`. `server` is a PostgreSql, MariaDb or MySql.

    The grace period is 10 minutes, so a replaced user is dropped in time only if the pool acknowledges. Revoking a lease also
    ends the user's sessions (except on MySQL), so a pool that acknowledges too early fails queries.
    """

    def __init__(self, scratch: Any, bao: Any, server: Any, password_policy: str = "") -> None:
        self.server, self.vault = server, bao.vault()
        self.is_postgresql = isinstance(server, PostgreSql)
        self.database = self.mount = f"pool{next(_numbers)}"
        self.path = f"{self.mount}/creds/app"
        self.host, self.port = "127.0.0.1", server.port
        self.login = "session_user" if self.is_postgresql else "SUBSTRING_INDEX(USER(), '@', 1)"
        self.insert = f"INSERT INTO ledger (login) VALUES ({self.login})"

        password = provision.random_password()
        config, role = self._set_up_postgresql(password) if self.is_postgresql else self._set_up_mysql(password)
        provision.provision_root(self.vault)
        provision.mount(self.vault, self.mount, "database")
        self.vault.write(f"{self.mount}/config/db", {
            **config, "allowed_roles": "*", "username": f"{self.database}_vault", "password": password,
            "password_policy": password_policy,
            "username_template": f"v_{self.database}_{{{{random 12 | lowercase}}}}"})
        self.vault.write(f"{self.mount}/roles/app", {**role, "db_name": "db", "default_ttl": "1h", "max_ttl": "24h"})
        self.vault.call("PUT", f"sys/policies/acl/{self.mount}", {"policy": POLICY.replace("MOUNT", self.mount)})
        approle = f"auth/approle/role/{self.mount}"
        self.vault.write(approle, {"token_policies": [self.mount], "token_ttl": "24h"})
        self.agent = Agent(scratch, bao.address, bao.ca_file, self.vault.read(f"{approle}/role-id")["data"]["role_id"],
                                self.vault.write(f"{approle}/secret-id")["data"]["secret_id"])
        self.agent_env: dict[str, str] = {}  # added to the agent's environment at a restart
        self.socket = str(self.agent.dir / "agent.sock")

    def _set_up_postgresql(self, password: str) -> tuple[dict[str, Any], dict[str, Any]]:
        name = self.database
        self.server.sql(f"""
            CREATE ROLE {name}_owner NOLOGIN;
            CREATE DATABASE {name} OWNER {name}_owner;
            CREATE ROLE {name}_vault LOGIN CREATEROLE PASSWORD '{password}' IN ROLE pg_signal_backend;
            GRANT {name}_owner TO {name}_vault WITH ADMIN OPTION;""")
        self.sql(f"SET ROLE {name}_owner; CREATE TABLE ledger (id bigserial PRIMARY KEY, login text NOT NULL)")
        url = f"postgresql://{{{{username}}}}:{{{{password}}}}@{self.host}:{self.port}/{name}?sslmode=disable"
        return {"plugin_name": "postgresql-database-plugin", "connection_url": url}, {
            "creation_statements": [
                f"""CREATE ROLE "{{{{name}}}}" LOGIN PASSWORD '{{{{password}}}}' IN ROLE {name}_owner""",
                f"""ALTER ROLE "{{{{name}}}}" SET role = {name}_owner"""],
            "revocation_statements": [
                'DROP ROLE IF EXISTS "{{name}}"', "COMMIT",
                "SELECT pg_terminate_backend(pid) FROM pg_stat_activity "
                "WHERE usesysid IS NOT NULL AND usename IS NULL"]}

    def _set_up_mysql(self, password: str) -> tuple[dict[str, Any], dict[str, Any]]:
        name, is_mariadb = self.database, self.server.kind == "mariadb"
        self.server.sql(f"""
            CREATE DATABASE {name} CHARACTER SET utf8mb4;
            CREATE TABLE {name}.ledger (id BIGINT AUTO_INCREMENT PRIMARY KEY, login VARCHAR(80) NOT NULL);
            CREATE USER {name}_vault IDENTIFIED BY '{password}';
            GRANT CREATE USER{", CONNECTION ADMIN" if is_mariadb else ""} ON *.* TO {name}_vault;
            GRANT ALL ON {name}.* TO {name}_vault WITH GRANT OPTION;""")
        url = f"{{{{username}}}}:{{{{password}}}}@{self.server.connection}/"
        return {"plugin_name": "mysql-database-plugin", "connection_url": url}, {
            "creation_statements": ["CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'",
                                    f"GRANT ALL ON {name}.* TO '{{{{name}}}}'"],
            "revocation_statements": ["DROP USER IF EXISTS '{{name}}'", *(["KILL USER '{{name}}'"] if is_mariadb else [])]}

    def start_agent(self, in_secret: str = "", more: str = "", grace: str = "10m") -> Self:
        """Start the agent, with more lines in the block of the secret "db" and at the top level (see Agent)."""
        self.agent.configure(f"""
            listener "unix" {{ address = "@/agent.sock" }}
            secret "db" {{
              path = "{self.path}"
              grace = "{grace}"
              mint_burst = 100
              allow {{ user = "@UID" }}
              {in_secret}
            }}
            {more}""").start()
        return self

    def stop(self) -> None:
        self.agent.stop()

    def sql(self, text: str) -> list[list[str]]:
        """Run statements in this fixture's database as the administrator, and return the rows."""
        if self.is_postgresql:
            return self.server.sql(text, self.database)
        return self.server.sql(f"USE {self.database}; {text}")

    def fixed_user(self) -> dict[str, str]:
        """Return the username and password of a user that the agent does not know, as a baseline for benchmarks."""
        return self.vault.read(self.path)["data"]

    def write_static_secrets(self, secrets: dict[str, dict[str, Any]]) -> dict[str, str]:
        """Write each secret to a KV mount that the agent may read, and return their paths."""
        if f"{self.mount}-kv/" not in self.vault.read("sys/mounts")["data"]:
            provision.mount(self.vault, f"{self.mount}-kv", "kv")
        paths = {name: f"{self.mount}-kv/{name}" for name in secrets}
        for name, data in secrets.items():
            self.vault.write(paths[name], data)
        return paths

    def snapshot(self) -> tuple[set[str], set[str]]:
        """Return the users that Vault has created and not dropped, and the users that have a connection."""
        if self.is_postgresql:
            query = "SELECT 'user', rolname FROM pg_roles UNION SELECT 'session', usename FROM pg_stat_activity"
        else:
            query = "SELECT 'user', User FROM mysql.user; SELECT 'session', USER FROM information_schema.PROCESSLIST"
        rows = [(kind, name) for kind, name in self.sql(query) if name.startswith(f"v_{self.database}_")]
        return {name for kind, name in rows if kind == "user"}, {name for kind, name in rows if kind == "session"}

    def users(self) -> set[str]:
        return self.snapshot()[0]

    def connected_users(self) -> set[str]:
        return self.snapshot()[1]

    def rows(self) -> int:
        return int(self.sql("SELECT COUNT(*) FROM ledger")[0][0])

    def wait_for_commit(self, other_than: set[str] | frozenset[str] = frozenset()) -> str:
        """Wait until the load commits a new row as a user outside `other_than`, and return that user."""
        last = self.sql("SELECT COALESCE(MAX(id), 0) FROM ledger")[0][0]
        excluded = ", ".join(f"'{user}'" for user in ("", *other_than))
        query = f"SELECT login FROM ledger WHERE id > {last} AND login NOT IN ({excluded}) LIMIT 1"
        return wait_until("the load to commit a row", lambda: self.sql(query), 120, 0.1)[0][0]

    def request_rotation(self) -> None:
        response = self.agent.ask("POST", "rotate/db")
        assert response.status in (202, 429), response.text  # 429: the rotation happens as soon as it can

    def rotate(self) -> float:
        """Rotate and wait until the old user is dropped. Return the seconds since its last connection was seen."""
        (old,) = self.users()
        self.request_rotation()
        last_seen = time.monotonic()

        def is_dropped() -> bool:
            nonlocal last_seen
            now = time.monotonic()
            users, connected = self.snapshot()
            if old in connected:
                last_seen = now
            return old not in users

        wait_until(f"{old} to be dropped", is_dropped, 60)
        return time.monotonic() - last_seen

    def restart_agent(self) -> None:
        assert self.agent.stop() == 0
        self.agent.start(self.agent_env)

    def rotate_under_load(self, rotations: int = 20) -> list[float]:
        """Rotate, with one agent restart halfway, while the caller's load runs. Return the result of each rotate()."""
        delays = []
        user = self.wait_for_commit()
        for number in range(rotations):
            if number == rotations // 2:
                assert self.agent.stop() == 0
                assert self.wait_for_commit() == user
                self.agent.start(self.agent_env)
            delays.append(self.rotate())
            user = self.wait_for_commit(other_than={user})
        return delays

    def revoke_behind_agent(self) -> float:
        """Revoke the lease at Vault while the caller's load runs. Return the seconds until a new user commits a row."""
        old = self.wait_for_commit()
        start = time.monotonic()
        self.vault.write(f"sys/leases/revoke-prefix/{self.path}", {"sync": True})
        if self.server.kind == "mysql":
            self.server.kill_user(old)
        self.wait_for_commit(other_than={old})
        return time.monotonic() - start
