"""The answers of docs/OPERATING.md that revoke, delete or replace something, on both sites and after a refused first attempt."""

import json
import re
import time

import pytest

from lease_support import unix_time
from operating import code, vault_format  # noqa: F401
from servers import free_port, new_database, wait_until
from sites import APPROLE_SITES, bystanders, disposable, follow, host, hosts, on_sites, prefix, site  # noqa: F401
from tutorial_host import accepts

# ruff: noqa: F811

pytestmark = [pytest.mark.vault, pytest.mark.usefixtures("others_keep_their_credentials")]

HOUR = 3600
SETTLE = "leasekeeper wait -strict"


@pytest.fixture
def others_keep_their_credentials(host, bystanders):
    """Also let the previous test's rotation end, because it would delay the next one."""
    host.sh(SETTLE)
    yield
    bystanders.assert_untouched()


def for_systemd(block):
    return block.partition("# Compose")[0]


def status(host):
    return json.loads(host.sh("leasekeeper status -json"))


def token_lives(host, accessor):
    return host.vault.raw("POST", "auth/token/lookup-accessor", {"accessor": accessor})[0] == 200


def hours_left(host, name):
    return round((unix_time(json.loads(host.sh(f"leasekeeper get {name}"))["expires_at"]) - time.time()) / HOUR)


def assert_replaced(host, old):
    host.sh(SETTLE)
    assert not host.accepts(old) and host.accepts(host.get("db"))


def secret_id(host):
    return (host.reader.home / "secret-id").read_text().strip()


def logs_in(host, secret):
    login = {"role_id": (host.reader.home / "etc/role-id").read_text(), "secret_id": secret}
    return host.vault.raw("POST", f"auth/{host.login_mount}/login", login)[0] == 200


def test_policy_is_replaced_only_by_a_complete_one(host, follow):
    write, original = for_systemd(code("Which policy", "# systemd")), host.config.read_text()
    before = host.sh("vault policy read notes")

    def assert_unchanged():
        assert host.sh("vault policy read notes") == before

    host.add("not a configuration")
    assert host.run(write).returncode != 0
    assert_unchanged()

    host.config.write_text(original)
    host.sh("vault kv put kv/api key=new")
    host.add('secret "api" { path = "kv/api"  allow { user = "myapp" } }\n')
    follow(write, assert_unchanged)
    host.sh("leasekeeper reload && leasekeeper wait")
    assert host.get("api") == {"key": "new"}
    host.config.write_text(original)
    host.reload()


@pytest.mark.parametrize(("task", "beginning"), [
    ("KV value now", "leasekeeper rotate"), ("from a snapshot", "leasekeeper relogin"),
    ("clone a virtual", "leasekeeper relogin")])
def test_rotation_replaces_the_database_user(host, task, beginning):
    old = host.get("db")
    host.sh(code(task, beginning))
    assert host.get("db") != old
    assert_replaced(host, old)


def test_credentials_are_replaced_only_once_they_can_last_longer(host, follow):
    host.sh("vault write database/roles/notes max_ttl=24h && vault patch pki_int/roles/notes ttl=24h max_ttl=24h")
    old = host.get("db"), host.get("tls")

    def assert_unchanged():
        assert (host.get("db"), host.get("tls")) == old

    follow(code("change freeze", "vault write"), assert_unchanged)
    assert_replaced(host, old[0])
    assert hours_left(host, "tls") == 720 == int(host.sh("vault read -field=max_ttl database/roles/notes")) / HOUR


@on_sites(*APPROLE_SITES)
def test_token_and_lease_outlast_an_outage(host, follow):
    host.sh("vault write database/roles/notes default_ttl=1h && vault write auth/approle/role/notes token_period=1h")
    host.sh(f"leasekeeper relogin && {SETTLE}")
    old = host.get("db")
    assert hours_left(host, "db") == 1
    follow(code("survive an outage", "vault write"))
    assert_replaced(host, old)
    assert hours_left(host, "db") == 10


def test_restore_leaves_only_a_new_user(host):
    """The backup is the statements that recreate the role's user. The neighbour's role begins with the same letters."""
    task, revived, neighbour = "restoring the database", host.get("db"), f"v-approle-{host.role[:5]}-ro-4Zr8"
    backup = "CREATE USER '{username}' IDENTIFIED BY '{password}'".format(**revived)
    host.rotate()
    host.sh(SETTLE)
    host.database.sql(f"DROP USER '{host.user()}'; {backup}; CREATE USER '{neighbour}'")
    assert not host.accepts(host.get("db")) and host.sh("leasekeeper health") == "ok\n"

    listing = code(task, "mysql -N").replace("-notes-", f"-{host.role[:10]}-")
    for _ in range(2):
        host.sh(listing)
        assert host.accepts(revived), "nothing is dropped before the review"
        host.sh(code(task, "mysql <"))
        host.sh(code(task, "leasekeeper rotate"))
        assert_replaced(host, revived)
        revived = host.get("db")
    host.database.sql(f"DROP USER '{neighbour}'")  # This fails if the answer has dropped another role's user.


@pytest.mark.slow
@pytest.mark.usefixtures("disposable")
def test_program_gets_only_an_address_that_vault_accepts(host, follow, scratch):
    task, old = "database moves", host.get("dbinfo")
    host.database.sql("ALTER USER vault IDENTIFIED BY 'on-both-servers'")
    host.sh("vault write database/config/notes password=on-both-servers")

    def assert_old_address():
        host.sh("leasekeeper rotate dbinfo")
        assert host.get("dbinfo") == old

    assert host.run(f"DB_PORT={free_port()}\n" + code(task, "case")).returncode != 0
    assert_old_address()
    server = new_database(scratch, f"{host.reader.home.name}-moved")
    try:
        server.start()
        server.sql("""CREATE DATABASE notes; CREATE TABLE notes.notes (id INT); CREATE USER vault IDENTIFIED BY 'on-both-servers';
            GRANT CREATE USER ON *.* TO vault; GRANT SELECT, INSERT ON notes.notes TO vault WITH GRANT OPTION""")
        follow(f"DB_PORT={server.port}\n" + code(task, "case"), assert_old_address)
        host.sh(code("after a failover", "leasekeeper rotate"))
        assert host.get("dbinfo") == {**old, "port": str(server.port)} and accepts(server, host.get("db"))
    finally:
        server.stop()


def test_rollback_undoes_a_kv_value_and_deletion_does_not(host, follow):
    """A template reads the same path as the secret, but separately."""
    task, original, file = "wrong KV value", host.config.read_text(), host.reader.home / "run/hello"
    host.add('''template {
        destination = "/run/leasekeeper/hello"
        contents = "{{ (secret \\"kv/notes/hello\\").Data.data.message }}"
    }\n''')
    host.reload()
    host.sh("vault kv put kv/notes/hello message=good")
    good = re.search(r"current_version\W+(\d+)", host.sh(code(task, "vault kv metadata")))[1]
    host.sh("vault kv put kv/notes/hello message=wrong && leasekeeper rotate kv/notes/hello && leasekeeper wait")
    host.sh("vault kv delete kv/notes/hello && leasekeeper rotate -no-wait hello")
    wait_until("the agent to notice the deletion", lambda: "hello" in host.run("leasekeeper health").stdout)
    assert host.get("hello")["message"] == file.read_text() == "wrong"

    rollback = code(task, "vault kv rollback")
    assert "VERSION" in host.run(rollback).stderr
    follow(f"VERSION={good}\n{rollback}")
    assert host.get("hello")["message"] == file.read_text() == "good"
    host.config.write_text(original)
    host.reload()


def test_removed_secret_loses_its_user(host):
    original, kept = host.config.read_text(), host.get("db")
    host.add('secret "extra" { path = "database/creds/notes"  grace = "1s"  allow { user = "myapp" } }\n')
    host.reload()
    removed = host.get("extra")
    assert removed != kept and host.accepts(removed)
    host.config.write_text(original)
    host.sh(code("remove a secret", "leasekeeper reload"))
    assert not host.accepts(removed) and host.accepts(kept)


def test_every_certificate_is_trusted_while_the_ca_is_replaced(host, follow):
    task, role = "issuing CA", f"{host.pki_mount}/roles/{host.role}"
    create, switch = code(task, "vault write pki_int/root"), code(task, "vault write pki_int/config")
    settings, default = host.vault.read(role)["data"], host.vault.read(f"{host.pki_mount}/config/issuers")["data"]["default"]

    def trusted_by():
        verify = "openssl verify -no-CApath -no-CAstore -CAfile {} /run/leasekeeper/out/tls.pem"
        return [file for file in ("notes-ca.pem", "notes-ca-2.pem") if host.run(verify.format(file)).returncode == 0]

    def assert_old_ca():
        host.sh("leasekeeper rotate tls && leasekeeper wait -strict tls")
        assert trusted_by() == ["notes-ca.pem"]

    assert host.run(switch).returncode != 0, "the successor does not exist yet"
    follow(create)
    assert host.run(create).returncode != 0, "a second run creates no third CA, and keeps the file"
    assert_old_ca()
    assert "Notes CA 2" in follow(switch, assert_old_ca).splitlines()[-1]
    assert trusted_by() == ["notes-ca-2.pem"]

    host.vault.write(f"{host.pki_mount}/config/issuers", {"default": default})
    host.vault.write(role, settings)
    host.sh("vault delete pki_int/issuer/ca-2")
    assert_old_ca()


@on_sites(*APPROLE_SITES)
def test_only_this_hosts_secret_id_is_destroyed(host, follow):
    task, old = "replace the secret ID", secret_id(host)
    lookup, other_host = code(task, "tr "), host.sh("vault write -f -format=table -field=secret_id auth/approle/role/notes/secret-id")

    def assert_old_id():
        assert host.sh(lookup) == accessor and logs_in(host, old)

    accessor = follow(lookup)
    host.sh("mkdir -p agent\n" + code(task, "# systemd").partition("# Compose")[2].replace("role/myapp", "role/notes"))
    assert_old_id()  # The agent does not read that file, and the lookup shows it.
    follow(for_systemd(code(task, "# systemd")), assert_old_id)
    assert host.sh(lookup) != accessor
    follow(code(task, "vault write").replace("ACCESSOR", accessor))
    host.sh(code(task, "leasekeeper relogin"))  # An earlier login could pass with the old ID.
    assert not logs_in(host, old) and logs_in(host, secret_id(host)) and logs_in(host, other_host)


@on_sites(*APPROLE_SITES)
def test_clone_leaves_the_original_its_credentials(host, follow):
    """The host becomes the clone, so what it had before belongs to the original."""
    user, key, accessor, old_id = host.get("db"), host.get("tls")["private_key"], status(host)["token"]["accessor"], secret_id(host)

    def assert_stopped():
        assert not host.reader.daemons["leasekeeperd"].running() and secret_id(host) == old_id

    shown = follow(code("clone a virtual", "systemctl stop"), assert_stopped)
    assert status(host)["token"]["accessor"] in shown and accessor not in shown
    assert host.get("db") != user and host.get("tls")["private_key"] != key
    host.rotate()
    assert host.accepts(user) and token_lives(host, accessor) and logs_in(host, old_id) and secret_id(host) != old_id


@on_sites(*APPROLE_SITES)
def test_new_host_starts_only_with_a_secret_id(host, follow):
    """test_operating_hosts.py runs the whole block on a new machine."""
    host.sh("systemctl stop leasekeeperd; rm -r secret-id /run/leasekeeper/state*")

    def assert_not_started():
        assert not host.reader.daemons["leasekeeperd"].running() and not (host.reader.home / "secret-id").exists()

    follow(code("add a host", "useradd").partition("agent.tar\n")[2], assert_not_started)
    assert host.accepts(host.get("db"))


def test_retired_agent_leaves_no_user_or_token(host):
    task, original = "retire an agent", host.config.read_text()
    retire = 'journalctl() { tail -n 10 leasekeeperd.log; }\n' + for_systemd(code(task, "# systemd"))
    success = code(task, "all leases")
    host.sh("leasekeeper reload")
    user, accessor = host.get("db"), status(host)["token"]["accessor"]
    assert success not in host.sh(retire) and host.accepts(user), "the reader has not set on_stop"
    host.sh("systemctl start leasekeeperd")

    host.add(code(task, "on_stop").replace("revoke", "revoked") + "\n")
    assert host.run(retire).returncode != 0 and host.get("db") == user, "the agent keeps running if the reload fails"

    host.edit('"revoked"', '"revoke"')
    policy = host.vault.read(f"sys/policies/acl/{host.policy}")["data"]["policy"]
    host.vault.write(f"sys/policies/acl/{host.policy}", {"policy": policy.replace("revoke", "nothing")})
    assert success not in host.sh(retire) and host.accepts(user), "Vault refuses the revocation"
    host.vault.write(f"sys/policies/acl/{host.policy}", {"policy": policy})
    host.sh("systemctl start leasekeeperd")

    assert success in host.sh(retire)
    wait_until("the user to be dropped", lambda: not host.accepts(user))
    assert not token_lives(host, accessor)
    host.config.write_text(original)
    host.sh("systemctl start leasekeeperd")
