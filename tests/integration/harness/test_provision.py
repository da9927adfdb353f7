"""provision.py looks at a site before it changes anything, and requires TLS to a remote database."""

import json
import os
import subprocess
import sys

import pytest

from remote_database import REMOTE, make_certificate, remote_database, transports
from servers import TOP, OpenBao, free_port
from stand import provision

pytestmark = [pytest.mark.vault, pytest.mark.mysql]


@pytest.fixture(scope="module")
def remote(scratch):
    with remote_database(scratch, "provision-tls") as server:
        yield server


@pytest.fixture
def run(stand, tmp_path):
    """A function that runs the script with the stand's prefix, by default on the stand's servers."""
    def run(*options, bao=stand.bao, database=stand.mariadb, host="127.0.0.1", **dbinfo):
        (tmp_path / "policy.hcl").write_text('path "nothing" { capabilities = ["read"] }')
        return subprocess.run([
            sys.executable, "-B", "compose/vault/provision.py", "--address", bao.address, "--ca-cert", bao.ca_file,
            "--token-file", os.path.join(bao.keys, "root-token"), "--prefix", stand.names.prefix, "--schema", "app/schema.sql",
            "--connection", f"tcp({host}:{database.port})", "--dbinfo", json.dumps({"database": "notes", **dbinfo}),
            "--policy", tmp_path / "policy.hcl",
            "--sql-command", f"{database.client_program} --defaults-file={database.client_config}",
            *options], cwd=TOP, capture_output=True, text=True, check=False)

    return run


def snapshot(vault, database):
    """It omits dynamic users, because Vault may still be dropping those of earlier tests."""
    users = "SELECT User, authentication_string FROM mysql.user WHERE User NOT REGEXP '^v[-_]' ORDER BY User, Host"
    return (vault.read("sys/mounts")["data"].keys(), vault.read("sys/auth")["data"].keys(),
            vault.call("LIST", "sys/policies/acl")["data"], database.sql(users), database.sql("SHOW DATABASES"))


def assert_works(stand, done):
    assert done.returncode == 0, done.stderr
    lease = stand.vault.read(stand.names.creds_path)
    stand.vault.write("sys/leases/revoke", {"lease_id": lease["lease_id"], "sync": True})


def test_second_run_changes_nothing_and_a_second_prefix_works(stand, run):
    first, before = run(), snapshot(stand.vault, stand.mariadb)
    second = run()
    assert second.returncode == 1 and "nothing was changed" in second.stderr
    assert snapshot(stand.vault, stand.mariadb) == before
    stand.vault.write(f"{stand.names.database_mount}/reset/notes")  # Vault logs in to the database again.
    assert_works(stand, first)
    other = provision.Names(f"{stand.tag}b-")
    assert run("--prefix", other.prefix).returncode == 0 and stand.vault.read(other.creds_path)["data"]["username"]


@pytest.mark.parametrize("part", ["mount", "policy", "role", "quota", "account"])
def test_existing_part_is_not_overwritten(stand, run, part):
    names, vault = stand.names, stand.vault
    name, create = {
        "mount": (names.kv1_mount, lambda: provision.mount(vault, names.kv1_mount, "kv")),
        "policy": (names.policy, lambda: vault.write(f"sys/policies/acl/{names.policy}", {"policy": "# the site's own"})),
        "role": (names.role, lambda: vault.write(f"auth/approle/role/{names.role}", {"token_ttl": "1m"})),
        "quota": (names.quota, lambda: vault.write(f"sys/quotas/rate-limit/{names.quota}", {"path": "pki/", "rate": 10000})),
        "account": (names.database_user, lambda: stand.mariadb.sql(f"CREATE USER `{names.database_user}` IDENTIFIED BY 'own'")),
    }[part]
    create()
    before = snapshot(vault, stand.mariadb)
    done = run()
    assert done.returncode == 1 and "exist already" in done.stderr and name in done.stderr
    assert snapshot(vault, stand.mariadb) == before
    vault.call("DELETE", f"sys/quotas/rate-limit/{names.quota}")


def test_root_of_the_site_signs_nothing(stand, run, scratch):
    bao = OpenBao(scratch, "provision-own-root")
    try:
        bao.start()
        vault = bao.vault()
        provision.mount(vault, "pki", "pki", max_lease="87600h")
        assert "root CA" in run(bao=bao).stderr, "the site has not yet generated its root"
        vault.write("pki/root/generate/internal", {"common_name": "Example Corp", "key_type": "ec", "ttl": "87600h"})
        before = snapshot(vault, stand.mariadb), vault.call("LIST", "pki/certs")["data"]
        assert "root CA" in run(bao=bao).stderr
        assert (snapshot(vault, stand.mariadb), vault.call("LIST", "pki/certs")["data"]) == before
        vault.call("DELETE", "sys/mounts/pki")
        assert run(bao=bao).returncode == 0
    finally:
        bao.stop()


def test_failed_run_can_be_corrected(stand, run):
    assert "connection refused" in run("--connection", f"tcp(127.0.0.1:{free_port()})").stderr
    assert_works(stand, run())


@pytest.mark.parametrize("ssl_mode", [None, "verify_ca"])
def test_remote_database_gets_tls_without_a_name_to_verify(stand, run, remote, tmp_path, ssl_mode):
    dbinfo = {"ssl_mode": ssl_mode, "ca_cert": make_certificate(tmp_path, "unused").read_text()} if ssl_mode else {}
    assert_works(stand, run(database=remote, host=REMOTE, **dbinfo))
    assert transports(remote, stand.names.database_user) == {"SSL/TLS"}


def test_remote_database_is_verified_with_the_ca_of_dbinfo(stand, run, remote, tmp_path):
    assert "unknown authority" in run(database=remote, host=REMOTE, ca_cert=make_certificate(tmp_path, "other").read_text()).stderr
    assert_works(stand, run(database=remote, host=REMOTE, ca_cert=remote.ca_file.read_text()))
    assert transports(remote, stand.names.database_user) == {"SSL/TLS"}


def test_remote_database_without_tls_needs_the_option(stand, run, scratch):
    with remote_database(scratch, "provision-plain", tls=False) as plain:
        with open(plain.client_config, "a", encoding="utf-8") as config:  # From 11.4 on, MariaDB's client requires TLS by default.
            config.write("[client-mariadb]\nssl=0\n")
        before = snapshot(stand.vault, plain)
        assert "--no-database-tls" in run(database=plain, host=REMOTE).stderr
        assert snapshot(stand.vault, plain) == before
        assert_works(stand, run("--no-database-tls", database=plain, host=REMOTE))


@pytest.mark.parametrize(("connection", "is_local"), [
    ("unix(/run/mysqld/mysqld.sock)", True), ("tcp(127.0.1.1:3306)", True), ("tcp(localhost)", True), ("tcp6([::1]:3306)", True),
    ("tcp(127.example.org:3306)", False), ("tcp(localhost.example.org:3306)", False), ("tcp([2001:db8::1]:3306)", False),
])
def test_only_a_socket_or_a_loopback_address_is_local(connection, is_local):
    assert provision.is_local(connection) == is_local
