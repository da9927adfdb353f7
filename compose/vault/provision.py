"""Provisions a running OpenBao or Vault server for the notes service: one set of mounts, role, policy and quota.

Used by the demo, by the tests (each test with a prefix of its own) and by the containers. Only the standard library.
"""

import argparse
import contextlib
import copy
import dataclasses
import http.client
import ipaddress
import json
import re
import secrets
import shlex
import shutil
import ssl
import string
import subprocess
import sys
import time
import urllib.parse

ROOT_NAME = "Leasekeeper demo root"


class Refused(Exception):
    """The reason why this script does not change a site."""


class VaultError(Exception):
    """An answer that was not 2xx."""

    def __init__(self, method, path, status, body):
        super().__init__(f"{method} {path}: {status} {body[:500]}")
        self.status = status
        self.body = body


class Vault:
    """The HTTP API, one call a connection: the server may have been restarted since the last."""

    def __init__(self, address, ca_file=None, token=None, timeout=30):
        url = urllib.parse.urlsplit(address)
        self.address = address
        self.ca_file = ca_file
        self.token = token
        self._host, self._port, self._timeout = url.hostname, url.port, timeout
        self._tls = ssl.create_default_context(cafile=ca_file) if url.scheme == "https" else None
        self._kept = None

    @contextlib.contextmanager
    def one_connection(self):
        """Gives the same API for a series of calls from one thread: a handshake costs more than most calls."""
        series = copy.copy(self)
        with contextlib.closing(self._connect()) as series._kept:
            yield series

    def with_token(self, token):
        return Vault(self.address, self.ca_file, token, self._timeout)

    def _connect(self):
        if self._tls:
            return http.client.HTTPSConnection(self._host, self._port, timeout=self._timeout, context=self._tls)
        return http.client.HTTPConnection(self._host, self._port, timeout=self._timeout)

    def raw(self, method, path, body=None, headers=None):
        """Return: (status, body text). Raises only what the transport raises."""
        all_headers = {"X-Vault-Request": "true", **(headers or {})}
        if self.token:
            all_headers["X-Vault-Token"] = self.token
        connection = self._kept or self._connect()
        try:
            data = None if body is None else json.dumps(body)
            connection.request(method, "/v1/" + path, data, all_headers)
            answer = connection.getresponse()
            return answer.status, answer.read().decode()
        finally:
            if not self._kept:
                connection.close()

    def call(self, method, path, body=None, headers=None):
        status, text = self.raw(method, path, body, headers)
        if status >= 300:
            raise VaultError(method, path, status, text)
        return json.loads(text) if text.strip() else {}

    def read(self, path):
        return self.call("GET", path)

    def write(self, path, body=None, headers=None):
        return self.call("POST", path, body or {}, headers)


@dataclasses.dataclass
class Names:
    """What is called how. A prefix keeps one test's things apart from all others'."""

    prefix: str = ""

    def __post_init__(self):
        p = self.prefix
        self.database_mount = f"{p}database"
        # Part of the names of the database users that Vault makes: v-approle-ROLE-...
        self.database_role = p.rstrip("-") or "notes"
        self.pki_mount = f"{p}pki_int"
        self.kv1_mount = f"{p}kv"
        self.kv2_mount = f"{p}kv2"
        self.role = f"{p}notes"
        self.policy = f"{p}notes"
        self.quota = f"{p}database-creds"
        self.database = f"{p}notes".replace("-", "_")
        self.database_user = f"{p}vault"
        self.creds_path = f"{self.database_mount}/creds/{self.database_role}"
        self.sign_path = f"{self.pki_mount}/sign/notes"
        self.issue_path = f"{self.pki_mount}/issue/notes"
        self.kv1_path = f"{self.kv1_mount}/notes/dbinfo"
        self.kv2_path = f"{self.kv2_mount}/data/notes/dbinfo"
        self.secret_id_path = f"auth/approle/role/{self.role}/secret-id"


@dataclasses.dataclass
class Settings:
    """The times and the places. Times are what Vault takes: seconds, or text such as 90s."""

    default_ttl: str = "5s"
    max_ttl: str = "10s"
    token_ttl: str = "1h"
    token_max_ttl: str = "24h"
    secret_id_ttl: str = "24h"
    certificate_max_ttl: str = "24h"
    certificate_key_type: str = "ec"
    certificate_key_bits: int = 256
    quota: bool = True
    quota_rate: int = 5  # database users in 10 s
    connection: str = "tcp(127.0.0.1:3306)"  # as in a Go DSN: what OpenBao dials
    connection_ca: str = ""  # PEM: TLS to the database, identity checked
    allows_plaintext: bool = False  # also to a remote database
    database_kind: str = "mariadb"  # or mysql
    dbinfo: dict = dataclasses.field(default_factory=dict)


def random_password():
    alphabet = string.ascii_letters + string.digits
    return "".join(secrets.choice(alphabet) for _ in range(32))


def database_sql(names, password, schema, kind="mariadb"):
    """
    The statements that a database administrator runs once: the schema, and the user with which Vault logs in.

    CREATE USER makes and drops users; CONNECTION ADMIN lets KILL USER end the sessions of others (without it the
    statement reports success and the session lives on); the grant option covers exactly what it hands out.
    """
    user = f"`{names.database_user}`@`%`"
    table = f"`{names.database}`.`notes`"
    # MySQL knows neither OR REPLACE here nor KILL USER: there old sessions end when their client ends them, as notesd does.
    create = f"DROP USER IF EXISTS {user};\nCREATE USER" if kind == "mysql" else "CREATE OR REPLACE USER"
    rights = "CREATE USER" if kind == "mysql" else "CREATE USER, CONNECTION ADMIN"
    return f"""
CREATE DATABASE IF NOT EXISTS `{names.database}` CHARACTER SET utf8mb4;
USE `{names.database}`;
{schema}
{create} {user} IDENTIFIED BY '{password}';
GRANT {rights} ON *.* TO {user};
GRANT SELECT, INSERT ON {table} TO {user} WITH GRANT OPTION;
"""


def mount(vault, path, kind, options=None, max_lease=None):
    body = {"type": kind, "options": options or {}}
    if max_lease:
        body["config"] = {"max_lease_ttl": max_lease}
    vault.write(f"sys/mounts/{path}", body)


def provision_root(vault):
    """What all sets share: the AppRole method, the root authority, quotas that show themselves. May run twice."""
    if "approle/" not in vault.read("sys/auth")["data"]:
        vault.write("sys/auth/approle", {"type": "approle"})
    if "pki/" not in vault.read("sys/mounts")["data"]:
        mount(vault, "pki", "pki", max_lease="87600h")
        vault.write("pki/root/generate/internal", {"common_name": ROOT_NAME, "ttl": "87600h",
                                                   "key_type": "ec", "key_bits": 256})
    vault.write("sys/quotas/config", {"enable_rate_limit_audit_logging": True,
                                      "enable_rate_limit_response_headers": True})


def root_certificate(vault):
    """Return: the root authority's certificate, PEM."""
    status, text = vault.raw("GET", "pki/ca/pem")
    if status != 200:
        raise VaultError("GET", "pki/ca/pem", status, text)
    return text if text.endswith("\n") else text + "\n"


def provision_pki(vault, names, settings):
    """An intermediate authority, signed by the root, and its role."""
    mount(vault, names.pki_mount, "pki", max_lease="43800h")
    csr = vault.write(f"{names.pki_mount}/intermediate/generate/internal",
                      {"common_name": f"Leasekeeper demo intermediate {names.prefix}".strip(),
                       "key_type": "ec", "key_bits": 256})["data"]["csr"]
    signed = vault.write("pki/root/sign-intermediate", {"csr": csr, "format": "pem_bundle", "ttl": "43800h"})["data"]
    vault.write(f"{names.pki_mount}/intermediate/set-signed",
                {"certificate": signed["certificate"] + "\n" + root_certificate(vault)})
    vault.write(f"{names.pki_mount}/roles/notes", {
        "allowed_domains": ["notes.localhost", "localhost"], "allow_bare_domains": True, "allow_localhost": True,
        "allow_ip_sans": True, "key_type": settings.certificate_key_type, "key_bits": settings.certificate_key_bits,
        "max_ttl": settings.certificate_max_ttl, "no_store": True})


def is_local(connection):
    """Return whether a Go DSN's address, such as tcp(db:3306), is on Vault's own machine."""
    if connection.startswith("unix("):
        return True
    host = urllib.parse.urlsplit("//" + re.sub(r"^tcp[46]?\((.*)\)$", r"\1", connection)).hostname
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


def needs_tls(settings):
    """Each new password crosses Vault's connection to the database."""
    return not (settings.allows_plaintext or is_local(settings.connection))


def provision_database(vault, names, settings, password):
    """The connection as the user of database_sql(), and the role that makes short-lived users."""
    # tls_ca requires TLS by itself, and OpenBao ignores it if the URL has a tls option.
    options = "?tls=skip-verify" if needs_tls(settings) and not settings.connection_ca else ""
    mount(vault, names.database_mount, "database")
    vault.write(f"{names.database_mount}/config/notes", {
        "plugin_name": "mysql-database-plugin", "allowed_roles": names.database_role,
        "connection_url": "{{username}}:{{password}}@" + settings.connection + "/" + options,
        "username": names.database_user, "password": password,
        **({"tls_ca": settings.connection_ca} if settings.connection_ca else {})})
    provision_database_role(vault, names, settings)


def provision_database_role(vault, names, settings):
    # A dropped user's sessions live on until they are killed.
    kill = [] if settings.database_kind == "mysql" else ["KILL USER '{{name}}'"]
    vault.write(f"{names.database_mount}/roles/{names.database_role}", {
        "db_name": "notes", "default_ttl": settings.default_ttl, "max_ttl": settings.max_ttl,
        "creation_statements": [
            "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'",
            f"GRANT SELECT, INSERT ON `{names.database}`.`notes` TO '{{{{name}}}}'@'%'"],
        "revocation_statements": ["DROP USER IF EXISTS '{{name}}'@'%'", *kill]})


def provision_kv(vault, names, settings):
    mount(vault, names.kv1_mount, "kv", {"version": "1"})
    mount(vault, names.kv2_mount, "kv", {"version": "2"})
    write_dbinfo(vault, names, settings.dbinfo)


def write_dbinfo(vault, names, dbinfo):
    vault.write(names.kv1_path, dbinfo)
    write_kv2(vault, names, dbinfo)


def write_kv2(vault, names, dbinfo):
    """A version 2 mount upgrades itself for a moment after it was made and refuses until then."""
    for attempt in range(50):
        try:
            vault.write(names.kv2_path, {"data": dbinfo})
            return
        except VaultError as e:
            if e.status != 400 or "pgrad" not in e.body or attempt == 49:
                raise
            time.sleep(0.1)


def provision_approle(vault, names, settings, policy):
    vault.call("PUT", f"sys/policies/acl/{names.policy}", {"policy": policy})
    vault.write(f"auth/approle/role/{names.role}", {
        "token_policies": [names.policy], "token_no_default_policy": True, "token_ttl": settings.token_ttl,
        "token_max_ttl": settings.token_max_ttl, "secret_id_ttl": settings.secret_id_ttl})


def provision_quota(vault, names, rate=5):
    """That many requests in 10 s, then nothing for 30 s: an agent that mints in a loop shuts itself out."""
    vault.write(f"sys/quotas/rate-limit/{names.quota}", {
        "path": names.creds_path, "rate": rate, "interval": "10s", "block_interval": "30s"})


def role_id(vault, names):
    return vault.read(f"auth/approle/role/{names.role}/role-id")["data"]["role_id"]


def secret_id(vault, names):
    return vault.write(names.secret_id_path)["data"]["secret_id"]


def wrapped_secret_id(vault, names, ttl="10m"):
    """Return: a token that is good for one unwrapping of a new secret-id."""
    return vault.write(names.secret_id_path, headers={"X-Vault-Wrap-TTL": ttl})["wrap_info"]["token"]


def provision(vault, names, settings, run_sql, schema, policy):
    """
    Makes one whole set. run_sql(text) runs statements as the database's administrator. policy: what `leasekeeperd policy` prints.

    The password of Vault's database user is made here and kept by nobody but Vault.
    """
    provision_root(vault)
    password = random_password()
    run_sql(database_sql(names, password, schema, settings.database_kind))
    with vault.one_connection() as series:
        provision_database(series, names, settings, password)
        provision_pki(series, names, settings)
        provision_kv(series, names, settings)
        provision_approle(series, names, settings, policy)
        if settings.quota:
            provision_quota(series, names, settings.quota_rate)


def exists(vault, path):
    status, text = vault.raw("GET", path)
    if status not in (200, 404):
        raise VaultError("GET", path, status, text)
    return status == 200


def existing_paths(vault, names):
    """Return the API paths of the parts of this set that Vault has."""
    mounts = vault.read("sys/mounts")["data"]
    own_mounts = (names.database_mount, names.pki_mount, names.kv1_mount, names.kv2_mount)
    others = (f"sys/quotas/rate-limit/{names.quota}", f"auth/approle/role/{names.role}", f"sys/policies/acl/{names.policy}")
    return [path for path in others if exists(vault, path)] + [f"sys/mounts/{name}" for name in own_mounts if f"{name}/" in mounts]


def has_foreign_root(vault):
    """Return whether pki/ is mounted with anything but the root of provision_root()."""
    if "pki/" not in vault.read("sys/mounts")["data"]:
        return False
    status, pem = vault.raw("GET", "pki/ca/pem")
    if status != 200 or not pem.startswith("-----BEGIN CERTIFICATE"):
        return True
    store = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    store.load_verify_locations(cadata=pem)
    return [root["subject"] for root in store.get_ca_certs()] != [((("commonName", ROOT_NAME),),)]


def offers_tls(run_sql, kind):
    if kind == "mariadb":
        return "YES" in run_sql("SHOW GLOBAL VARIABLES LIKE 'have_ssl';")
    return "GMT" in run_sql("SHOW GLOBAL STATUS LIKE 'Ssl_server_not_after';")  # MySQL 8.4 has no have_ssl.


def check_site(vault, names, settings, run_sql):
    """Raise Refused if provision() would overwrite something, sign with the site's own CA, or lack TLS. This only reads."""
    taken = existing_paths(vault, names)
    if names.database_user in run_sql(f"SELECT User FROM mysql.user WHERE User = '{names.database_user}';"):
        taken.append(f"the database account {names.database_user}")
    if taken:
        raise Refused(f"these exist already: {', '.join(taken)}; for a second set, pass another --prefix")
    if has_foreign_root(vault):
        raise Refused("the mount pki/ does not hold this script's root CA, and the script signs with no other; use another Vault")
    if needs_tls(settings) and not offers_tls(run_sql, settings.database_kind):
        raise Refused("the database does not offer TLS, so each new password would cross the network unencrypted; "
                      "enable TLS there, or pass --no-database-tls")


def undo(vault, names, run_sql):
    """Remove what a failed run has created, so that a corrected run passes check_site(). The database and the shared root stay."""
    run_sql(f"DROP USER IF EXISTS `{names.database_user}`@`%`;")
    for path in existing_paths(vault, names):
        vault.call("DELETE", path)


def database_ca(dbinfo):
    """Return the CA with which the application verifies the database's name, or an empty string. Vault cannot skip the name."""
    return dbinfo.get("ca_cert", "") if dbinfo.get("ssl_mode", "verify_identity") == "verify_identity" else ""


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--address", default="https://127.0.0.1:8200")
    parser.add_argument("--ca-cert", help="PEM file of the CA that issued the server's certificate")
    parser.add_argument("--token-file", required=True, help="file with a Vault administrator token")
    parser.add_argument("--prefix", default="")
    parser.add_argument("--default-ttl", default="1h")
    parser.add_argument("--max-ttl", default="24h")
    parser.add_argument("--certificate-max-ttl", default="24h")
    parser.add_argument("--connection", default="tcp(127.0.0.1:3306)", help="the database's address, as Vault connects to it")
    parser.add_argument("--no-database-tls", action="store_true",
                        help="let Vault send passwords to a remote database unencrypted (default: require TLS, "
                             "and verify the server if --dbinfo has ca_cert)")
    parser.add_argument("--database-kind", choices=("mariadb", "mysql"), help="default: ask the server for its version")
    parser.add_argument("--dbinfo", required=True, help='JSON for the app: {"host", "port", "database", ...}')
    parser.add_argument("--schema", required=True, help="app/schema.sql")
    parser.add_argument("--policy", required=True, help="file with the output of `leasekeeperd policy -config PATH`")
    parser.add_argument("--sql-command", default=f"{'mariadb' if shutil.which('mariadb') else 'mysql'} --no-auto-rehash",
                        help="a command that runs the SQL on its input as the database's administrator (default: %(default)s)")
    parser.add_argument("--no-quota", action="store_true")
    args = parser.parse_args()
    try:
        dbinfo = json.loads(args.dbinfo)
    except ValueError as e:
        parser.error(f"--dbinfo is not valid JSON: {e}")
    if not isinstance(dbinfo, dict):
        parser.error("--dbinfo must be a JSON object")
    try:
        provision_from_arguments(args, dbinfo)
    except Refused as e:
        sys.exit(f"{parser.prog}: nothing was changed, because {e}")
    except subprocess.CalledProcessError as e:
        sys.exit(f"{parser.prog}: --sql-command ({e.cmd[0]}) failed with exit status {e.returncode}")
    except (OSError, VaultError, http.client.HTTPException) as e:
        sys.exit(f"{parser.prog}: {e}")
    return 0


def provision_from_arguments(args, dbinfo):
    def read(path):
        with open(path, encoding="utf-8") as f:
            return f.read()

    def run_sql(text):
        return subprocess.run(shlex.split(args.sql_command), input=text, stdout=subprocess.PIPE, text=True, check=True).stdout

    vault = Vault(args.address, args.ca_cert, read(args.token_file).strip())
    schema, policy = read(args.schema), read(args.policy)
    kind = args.database_kind or ("mariadb" if "MariaDB" in run_sql("SELECT VERSION();") else "mysql")
    settings = Settings(default_ttl=args.default_ttl, max_ttl=args.max_ttl, connection=args.connection, database_kind=kind,
                        certificate_max_ttl=args.certificate_max_ttl, certificate_key_type="any", certificate_key_bits=0,
                        quota=not args.no_quota, dbinfo=dbinfo, allows_plaintext=args.no_database_tls)
    if needs_tls(settings):
        settings.connection_ca = database_ca(dbinfo)
    names = Names(args.prefix)
    check_site(vault, names, settings, run_sql)
    try:
        provision(vault, names, settings, run_sql, schema, policy)
    except BaseException:
        with contextlib.suppress(Exception):  # The first error is the one to report. The next run names whatever is left.
            undo(vault, names, run_sql)
        raise


if __name__ == "__main__":
    sys.exit(main())
