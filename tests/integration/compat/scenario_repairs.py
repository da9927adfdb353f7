"""Scenarios in which a restart must replace a dead secret, or must keep a working one."""

import base64
import json

from scenario_cases import case
from scenario_fixture import BLOCK, Fixture, Response, block, template
from scenario_matrix import COUNT, SHORT, App, Lease, PkiCert, clear

from postgresql import PostgreSql


def drop_user_and_restart(f: Fixture, deletes_file: bool, **role: str) -> None:
    server = PostgreSql(f.servers.scratch, f"postgresql-{f.name}")
    f.cleanup.callback(server.stop)
    server.start()
    server.sql("CREATE ROLE vault SUPERUSER LOGIN PASSWORD 'vault'")
    f.post(f"sys/mounts/{f.name}", type="database")
    f.post(f"{f.name}/config/db", plugin_name="postgresql-database-plugin", allowed_roles="app",
           connection_url=f"postgresql://vault:vault@127.0.0.1:{server.port}/postgres?sslmode=disable")
    f.post(f"{f.name}/roles/app", db_name="db", default_ttl="1h", creation_statements='CREATE ROLE "{{name}}"', **role)
    f.configure(template(f'{{{{ (secret "{f.name}/creds/app").Data.username }}}}'), ticks=True)
    user = f.started()
    f.stop()
    server.sql(f'DROP ROLE "{user}"')
    if deletes_file:
        clear(f, "app")
    f.start()
    f.eventually("the user exists", lambda: [f.read()] in server.sql("SELECT rolname FROM pg_roles"))
    f.tick()
    f.count("issued", len(f.relay.matching("/creds/app")), 2)


@case
def user_dropped_then_restart(f: Fixture) -> None:
    """The database is restored from a backup that is older than the user."""
    drop_user_and_restart(f, deletes_file=False)


@case
def user_dropped_and_file_deleted_then_restart(f: Fixture) -> None:
    """As with MySQL, a renewal succeeds without the user, so only the deleted file shows that something is wrong."""
    drop_user_and_restart(f, deletes_file=True, renew_statements="SELECT 1")


@case
def ssh_ca_replaced(f: Fixture) -> None:
    """One template writes the trusted key, and another a certificate that must match it."""
    f.post(f"sys/mounts/{f.name}", type="ssh")
    f.post(f"{f.name}/config/ca", key_type="ed25519")
    f.post(f"{f.name}/roles/app", key_type="ca", allow_user_certificates=True, allowed_users="app", default_user="app", ttl="1h")
    f.configure(template(f'{{{{ (secret "{f.name}/issue/app" "key_type=ed25519").Data.signed_key }}}}')
                + template(f'{{{{ (secret "{f.name}/config/ca").Data.public_key }}}}', "@/app/ca"), ticks=True)
    f.started()
    f.tick()
    f.vault.raw("DELETE", f"{f.name}/config/ca")
    key = base64.b64decode(f.post(f"{f.name}/config/ca", key_type="ed25519")["data"]["public_key"].split()[1])
    f.eventually("signed by the new CA", lambda: key in base64.b64decode(f.read().split()[1]))


@case
def issuer_revoked_then_restart(f: Fixture) -> None:
    """Vault goes on reporting the certificates of a revoked issuer as good."""
    f.post(f"sys/mounts/{f.name}", type="pki")
    old, new = (f.post(f"{f.name}/root/generate/internal", common_name=name, key_type="ec")["data"] for name in ("old", "new"))
    f.post(f"{f.name}/roles/app", allow_any_name=True, key_type="ec", ttl="1h")
    f.configure(template(f'{{{{ (secret "{f.name}/issue/app" "common_name=a.test").Data.issuing_ca }}}}'))
    f.expect("issued by the old CA", f.started() == old["certificate"])
    f.stop()
    f.post(f"{f.name}/config/issuers", default=new["issuer_id"])
    f.post(f"{f.name}/issuer/{old['issuer_id']}/revoke")
    f.start()
    f.eventually("issued by the new CA", lambda: f.read() == new["certificate"])


@case
def revocation_denied_after_restart(f: Fixture) -> None:
    """Vault Agent revokes nothing, so its policies do not allow that. A new login would replace every other lease."""
    app = App(f, Lease(f, SHORT))
    f.policy(denied="sys/leases/revoke")
    app.start()
    f.stop()
    f.start()
    f.require("three more leases", f.requests(3, app.secret.path))
    f.count("logins", len(f.tokens()), 1)


@case
def unknown_engine_states_a_lifetime(f: Fixture) -> None:
    """Temporary cloud credentials have a lease_duration but no lease."""
    def respond(path: str, _: dict[str, str]) -> Response | None:
        body = {"request_id": "r", "lease_id": "", "lease_duration": 3600, "data": {"key": len(f.relay.exchanges)}}
        return (200, json.dumps(body)) if path == "plugin/sts/app" else None

    f.relay.intercept = respond
    f.configure(block('env_template "KEY"', contents='{{ (secret "plugin/sts/app").Data.key }}')
                + block("exec", command=["/bin/sh", "-c", f"{COUNT}; exec {BLOCK}"]), ticks=True)
    f.started("runs")
    f.tick(5)
    f.count("issued", len(f.relay.matching("plugin/sts/app")), 1)
    f.count("runs", f.runs(), 1)


@case
def pkicert_with_underscore_after_reboot(f: Fixture) -> None:
    """Vault leaves such a common name out of the alternative names."""
    secret = PkiCert(f, enforce_hostnames=False)
    secret.arguments = '"common_name=a_b.example.org"'
    f.configure(template(secret.text()))
    for run in ("first", "second"):
        f.expect(f"{run} exit status", f.one_shot(), 0)
        clear(f, "run")
    f.count("issued", secret.issued(), 1)
