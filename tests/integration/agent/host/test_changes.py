"""Something changes around a running agent, which must heal or report it without a reload or restart.

A case that does neither belongs in docs/develop/LIMITS.md, or in docs/MONITORING.md if it is common. The rows for the client libraries
are in tests/clients/pools/test_agent_changes.py, because they need that suite's drivers and toolchains.
"""

import shutil
import signal
import subprocess

import pytest

from daemons import Agent
from fake_clock import FakeClock
from oracle import no_sanitizer
from servers import wait_until

pytestmark = pytest.mark.vault
slow = pytest.mark.slow
preloads = no_sanitizer("a sanitizer's runtime must be the first library of a process")
mounts = pytest.mark.skipif(subprocess.run(["unshare", "--mount", "true"], check=False, capture_output=True).returncode != 0,
                            reason="needs a mount namespace")

DAY = 86400
# This is added to each row's time, for an overloaded machine. An agent that misses a change sleeps for at least five minutes.
STALL_SECONDS = 45


class Site:
    """An agent on PostgreSQL. It delivers a database user and a KV secret, both in files and through the proxy."""

    def __init__(self, pool):
        self.pool, self.vault, self.agent, self.scratch = pool, pool.vault, pool.agent, pool.agent.scratch
        self.approle, self.out = f"auth/approle/role/{pool.mount}", self.agent.dir / "out"
        self.paths = self.write_kv("old")
        self.clock = self.lease = None

    def start(self, ttl="1h", refresh="1h", cache="1h", fake_clock=False, own_mounts=False):
        # The proxy gets its own role, because a configured secret at the same path would be served instead.
        role = {key: value for key, value in self.vault.read(f"{self.pool.mount}/roles/app")["data"].items() if value}
        for name in ("app", "shared"):
            self.vault.write(f"{self.pool.mount}/roles/{name}", {**role, "default_ttl": ttl})
        self.paths["shared"] = f"{self.pool.mount}/creds/shared"
        self.add_to_policy(self.paths["shared"], "read")
        if fake_clock:
            self.clock = FakeClock(self)
            self.agent.env = self.clock.env
        if own_mounts:
            self.agent.before = ["unshare", "--mount", "--propagation", "private"]
        self.out.mkdir()
        self.pool.start_agent('file "@/out/db" { }', f"""
            secret "kv" {{ path = "{self.paths["kv"]}"  refresh = "{refresh}"  file "@/out/kv" {{ }} }}
            proxy "app" {{
              allow {{ user = "@UID" }}
              path "{self.paths["shared"]}" {{ capabilities = ["read"] }}
              path "{self.paths["cached"]}" {{ capabilities = ["read"]  cache = "{cache}" }}
              path "{self.paths["uncached"]}" {{ capabilities = ["read"] }}
            }}""")
        self.lease = self.proxied("shared")
        assert all(holds(self) for holds in (is_ok, file_user_exists, shared_user_exists, file_has("old"), cache_has("old")))

    def write_kv(self, value):
        return self.pool.write_static_secrets({name: {"value": value} for name in ("kv", "cached", "uncached")})

    def add_to_policy(self, path, capability):
        policy = f"sys/policies/acl/{self.pool.mount}"
        rule = f'path "{path}" {{ capabilities = ["{capability}"] }}\n'
        self.vault.write(policy, {"policy": self.vault.read(policy)["data"]["policy"] + rule})

    def revoke_token(self):
        self.vault.write("auth/token/revoke-accessor", {"accessor": self.agent.status()["token"]["accessor"]})
        wait_until("Vault to drop the token's users", lambda: not self.pool.users())

    def proxied(self, name):
        return {"data": {}, **self.agent.ask("GET", f"/v1/{self.paths[name]}").json()}

    def file(self, name):
        """Read an output file in the agent's mount namespace."""
        root = f"/proc/{self.agent.process.pid}/root" if self.agent.before else ""
        return self.agent.read(f"{root}{self.out}/{name}")

    def health(self):
        return self.agent.ask("GET", "health").json()

    def other_instance(self):
        return Agent(self.scratch, self.agent.address, self.agent.ca_file, login=self.agent.login)


# Outcomes


def is_ok(site):
    return site.health()["status"] == "ok"


def reports(status, *parts):
    def has_reason(site):
        health = site.health()
        return health["status"] == status and any(all(part in reason for part in parts) for reason in health["reasons"])
    return has_reason


def logs(text):
    return lambda site: text in site.agent.log()


def file_has(value):
    return lambda site: f'"{value}"' in site.file("kv")


def cache_has(value):
    return lambda site: site.proxied("cached")["data"] == {"value": value}


def file_user_exists(site):
    return any(user in site.file("db") for user in site.pool.users())


def shared_user_exists(site):
    return site.proxied("shared")["data"].get("username") in site.pool.users()


def shared_lease_is_kept(site):
    return site.proxied("shared").get("lease_id") == site.lease["lease_id"]


def has_token_of_new_role(site):
    token = site.vault.write("auth/token/lookup-accessor", {"accessor": site.agent.status()["token"]["accessor"]})
    return token["data"]["meta"]["role_name"].endswith("-new")


# Changes


def mount_covers_the_output_directory(site):
    subprocess.run(["nsenter", "--mount", "--target", str(site.agent.process.pid),
                    "mount", "-t", "tmpfs", "-o", "mode=0755", "tmpfs", site.out], check=True)


def role_id_changes(site):
    role = f"{site.approle}-new"
    site.vault.write(role, {"token_policies": [site.pool.mount], "token_ttl": "24h"})
    files = {"role-id": site.vault.read(f"{role}/role-id")["data"]["role_id"],
             "secret-id": site.vault.write(f"{role}/secret-id")["data"]["secret_id"]}
    site.agent.login.files = lambda: files
    site.agent.write_credentials()


def policy_loses_a_path(site):
    site.add_to_policy(site.paths["kv"], "deny")


def postgresql_loses_the_users(site):
    site.pool.sql(f"DROP ROLE {', '.join(site.pool.users())}")


def client_renews_a_revoked_shared_lease(site):
    site.vault.write("sys/leases/revoke", {"lease_id": site.lease["lease_id"], "sync": True})
    site.agent.ask("PUT", "/v1/sys/leases/renew", {"lease_id": site.lease["lease_id"]})


def proxied_request_meets_a_revoked_token(site):
    site.revoke_token()
    site.proxied("uncached")


def policy_forbids_renewing_a_shared_lease(site):
    site.add_to_policy("sys/leases/renew", "deny")


def state_of_a_shared_lease_is_deleted_before_a_crash(site):
    files = list(site.agent.state.glob("*.json"))
    shutil.rmtree(site.agent.state)
    wait_until("the state to return", lambda: all(path.exists() for path in files), 10 + STALL_SECONDS)
    site.agent.stop(signal.SIGKILL)
    site.agent.start()


def cached_secret_changes_in_vault(site):
    site.write_kv("new")


def instance_takes_the_state_directory(site):
    other = site.other_instance()
    other.state = site.agent.state
    site.agent.process.send(signal.SIGSTOP)  # Otherwise it could restore its state before a slow instance has started.
    try:
        shutil.rmtree(site.agent.state)
        other.configure(f'secret "kv" {{ path = "{site.paths["kv"]}"  file "@/kv" {{ }} }}').start()
    finally:
        site.agent.process.send(signal.SIGCONT)


def instance_writes_the_same_file(site):
    path = site.pool.write_static_secrets({"other": {"value": "other"}})["other"]
    site.other_instance().configure(f'secret "kv" {{ path = "{path}"  file "{site.out}/kv" {{ }} }}').start()


def machine_is_suspended_for_a_day(site):
    """Only the agent sees the fake clock, so a revocation takes the place of the expiry in Vault."""
    site.revoke_token()
    site.write_kv("new")
    site.clock.sleep(DAY)


def virtual_machine_is_paused_for_a_day(site):
    """CLOCK_BOOTTIME misses the pause. The only sign of it is the correction of the wall clock."""
    site.revoke_token()
    site.clock.set(DAY)


def secret_id_expires_during_a_suspension(site):
    site.vault.write(f"{site.approle}/secret-id/destroy", {"secret_id": site.agent.read("secret-id")})
    machine_is_suspended_for_a_day(site)


def row(change, seconds, outcomes, marks=(), **setup):
    """Within `seconds` of the change, all outcomes must hold at once. `setup` has the arguments of Site.start()."""
    return pytest.param(change, seconds, outcomes, setup, id=change.__name__, marks=marks)


HEALS = [file_user_exists, shared_user_exists, is_ok]
TABLE = [
    row(mount_covers_the_output_directory, 2, [file_has("old"), is_ok], mounts, refresh="1s", own_mounts=True),
    row(role_id_changes, 5, [has_token_of_new_role, *HEALS]),
    row(policy_loses_a_path, 2, [reports("degraded", "kv: ", "permission denied"), file_has("old")], refresh="1s"),
    row(postgresql_loses_the_users, 15, [logs("its database user no longer exists"), *HEALS], slow, ttl="20s"),

    row(client_renews_a_revoked_shared_lease, 5, HEALS),
    row(proxied_request_meets_a_revoked_token, 5, HEALS),
    row(policy_forbids_renewing_a_shared_lease, 28, [reports("degraded", "proxy:app/", "sys/leases/renew")], slow, ttl="40s"),
    row(state_of_a_shared_lease_is_deleted_before_a_crash, 1, [shared_lease_is_kept, *HEALS], slow),
    row(cached_secret_changes_in_vault, 2, [cache_has("new"), is_ok], cache="2s"),

    row(instance_takes_the_state_directory, 11, [reports("degraded", "state: cannot be written"), shared_lease_is_kept], slow),
    row(instance_writes_the_same_file, 2, [logs("out/kv: restoring a file that was changed"), file_has("old")], refresh="1s"),

    row(machine_is_suspended_for_a_day, 2, [file_has("new"), cache_has("new"), *HEALS], preloads, fake_clock=True),
    row(virtual_machine_is_paused_for_a_day, 5, HEALS, preloads, fake_clock=True),
    row(secret_id_expires_during_a_suspension, 2, [reports("failing", "login: ", "secret ID")], preloads, fake_clock=True),
]


@pytest.mark.parametrize(("change", "seconds", "outcomes", "setup"), TABLE)
def test_agent_heals_or_reports(pg_pool, change, seconds, outcomes, setup):
    site = Site(pg_pool)
    site.start(**setup)
    change(site)
    try:
        wait_until("the row's outcomes", lambda: all(holds(site) for holds in outcomes), seconds + STALL_SECONDS, 0.2)
    finally:
        print(site.agent.log()[-3000:])
        print("outcomes:", [holds(site) for holds in outcomes], site.health())
