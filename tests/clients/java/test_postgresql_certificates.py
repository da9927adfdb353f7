"""The section "Certificates" of docs/POSTGRESQL.md, with a real server, psql and the JDBC driver."""

import re
import shutil
import signal
import subprocess
from pathlib import Path

import pytest
from agent_support import TOP
from capabilities import with_cap_chown
from daemons import Agent
from jvm import JAVA_OPTIONS, libraries
from manual import replace_all
from postgresql import PREFIX, PostgreSql, program
from servers import wait_until

import provision

pytestmark = pytest.mark.root

CONNECT = """
class Connect {
    public static void main(String[] arguments) throws Exception {
        var properties = new java.util.Properties();
        properties.setProperty("sslpassword", "changeit");
        var lines = new java.util.Scanner(System.in);
        while (lines.hasNextLine()) {
            try (var connection = java.sql.DriverManager.getConnection(lines.nextLine(), properties)) {
                var rows = connection.createStatement().executeQuery("QUERY");
                rows.next();
                System.out.println(rows.getString(1));
            }
        }
    }
}
"""
SERIAL = "SELECT client_serial FROM pg_stat_ssl WHERE pid = pg_backend_pid()"


def make_agent(scratch, bao):
    """Return an agent whose only capability is CAP_CHOWN. It may use the roles "server" and "client" of the mount pgtls."""
    vault = bao.vault()
    provision.provision_root(vault)
    provision.mount(vault, "pgtls", "pki")
    csr = vault.write("pgtls/intermediate/generate/internal", {"common_name": "pgtls", "key_type": "ec"})["data"]["csr"]
    signed = vault.write("pki/root/sign-intermediate", {"csr": csr, "format": "pem_bundle", "ttl": "240h"})["data"]["certificate"]
    vault.write("pgtls/intermediate/set-signed", {"certificate": signed})
    for role in ("server", "client"):
        vault.write(f"pgtls/roles/{role}", {"allow_any_name": True, "key_type": "ec", "ttl": "1h"})
    vault.call("PUT", "sys/policies/acl/pgtls", {"policy": 'path "pgtls/sign/*" { capabilities = ["update"] }'})
    vault.write("auth/approle/role/pgtls", {"token_policies": ["pgtls"], "role_id": "pgtls"})
    agent = Agent(scratch, bao.address, "", "pgtls", vault.write("auth/approle/role/pgtls/secret-id")["data"]["secret_id"],
                  user=scratch.ids.agent)
    agent.prefix = with_cap_chown(agent.prefix)
    agent.write_ca(bao.ca_file)
    for path, text, mode in ((Path(agent.out, "root-ca.pem"), provision.root_certificate(vault), 0o644),
                             (agent.dir / "keystore-password", "changeit\n", 0o400)):
        path.write_text(text)
        scratch.ids.give(path, agent.uid, mode)
    return agent


def read_recipe(agent, server, ids):
    section = (TOP / "docs/POSTGRESQL.md").read_text().split("\n## Certificates\n")[1].split("\n## ")[0]
    names = {'user = "postgres"': f'user = "{server.uid}"', '= "myapp" }': f'= "{ids.app}" }}',
             '          = "myapp"': f' = "{ids.app}"',
             "pki_int": "pgtls", "db.example": "localhost", "5432": server.port, "/run/leasekeeper/out": agent.out,
             "/etc/ssl": agent.out, "/etc/keystore-password": agent.dir / "keystore-password"}
    return [replace_all(body, names) for body in re.findall(r"^```\w+\n(.*?)^```$", section, re.M | re.S)]


def test_server_and_both_clients_use_their_keys_across_a_rotation(request, scratch, bao):
    ids, agent, server = scratch.ids, make_agent(scratch, bao), PostgreSql(scratch, "postgresql-tls")
    unit, server_hcl, settings, access, client_hcl, psql, url = read_recipe(agent, server, ids)
    assert "AmbientCapabilities=CAP_CHOWN" in unit
    request.addfinalizer(agent.stop)
    agent.configure(re.sub("on_change .*", "", server_hcl) + client_hcl).launch().wait_log("ready")
    data = Path(server.folder, "data")
    (data / "postgresql.auto.conf").write_text(settings)
    (data / "pg_hba.conf").write_text("local all all trust\n" + access)
    request.addfinalizer(server.stop)
    server.start()
    server.sql("CREATE ROLE myapp LOGIN; CREATE DATABASE notes")

    home = Path(scratch.folder("myapp", ids.app, 0o700))
    tools = Path(scratch.installation(PREFIX.resolve(), ids.app), program("psql").parent.relative_to(PREFIX.resolve()))
    driver = shutil.copy(next(jar for jar in libraries() if jar.name.startswith("postgresql-")), home)
    (home / "Connect.java").write_text(CONNECT.replace("QUERY", SERIAL))
    for path in home.iterdir():
        ids.give(path, ids.app, 0o400)
    java = subprocess.Popen([*ids.prefix(ids.app), "java", *JAVA_OPTIONS, "-cp", driver, "Connect.java"], cwd=home, text=True,
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    request.addfinalizer(java.communicate)

    def run_psql(command):
        return subprocess.check_output([*ids.prefix(ids.app), "sh", "-c", command], text=True, cwd=home,
                                       env={"PATH": f"{tools}:/usr/bin:/bin", "HOME": str(home)})

    def serial_of_both_clients():
        print(url.strip(), file=java.stdin, flush=True)
        serial = java.stdout.readline()
        assert serial.strip().isdigit() and run_psql(psql.replace("SELECT session_user", SERIAL)) == serial
        return serial

    def files():
        return [Path(agent.out, name).read_bytes() for name in ("postgresql/key.pem", "client/key.pem", "client.p12")]

    def serves_its_current_certificate():
        shown = subprocess.run(["openssl", "s_client", "-starttls", "postgres", "-connect", f"127.0.0.1:{server.port}"],
                               input="", capture_output=True, text=True, check=False).stdout
        return Path(agent.out, "postgresql/cert.pem").read_text().split("-----END")[0] in shown

    assert run_psql(psql) == "myapp\n"
    first, before = serial_of_both_clients(), files()
    agent.process.popen.send_signal(signal.SIGHUP)
    wait_until("new keys", lambda: not set(files()) & set(before))
    server.sql("SELECT pg_reload_conf()")  # The recipe's hook does this through systemd.
    wait_until("the server's new certificate", serves_its_current_certificate)
    assert serial_of_both_clients() != first
