"""The static programs, in roots that contain only what each test puts there."""

import http.server
import ssl
import subprocess
import threading

import pytest

import aws
import servers
from roots import BUILD, PATH, output, run

AGENT = BUILD / "amd64/leasekeeperd"
BUNDLES = {"debian": "/etc/ssl/certs/ca-certificates.crt", "rhel": "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
           "older-rhel": "/etc/pki/tls/certs/ca-bundle.crt", "suse": "/etc/ssl/ca-bundle.pem", "alpine": "/etc/ssl/cert.pem"}
FOREIGN_OPENSSL_SETTINGS = {
    "option-of-rhel": "alg_section = evp\n[evp]\nrh-allow-sha1-signatures = no",
    "fips-mode": "alg_section = evp\n[evp]\ndefault_properties = fips=yes",
    "provider-in-a-shared-library": "providers = providers\n[providers]\nlegacy = legacy\n[legacy]\nactivate = 1",
}


def configure(root, server, vault_keys="", more="", address=None):
    root.copy(AGENT, "/leasekeeperd")
    root.write("/token", server.vault().token)
    root.write("/agent.hcl", f"""
        vault {{
          address = "{address or server.address}"
          {vault_keys}
        }}
        auto_auth {{
          method "token_file" {{ config {{ token_file_path = "/token" }} }}
        }}
        template {{
          contents = "{{{{ with secret \\"secret/app\\" }}}}{{{{ .Data.password }}}}{{{{ end }}}}"
          destination = "/password"
        }}
        {more}
    """)


def fetch(root, **variables):
    output(root.bare("/leasekeeperd", "agent", "-config", "/agent.hcl", "-exit-after-auth", **variables))
    return root.at("/password").read_text()


def run_until(root, condition, **variables):
    """Run the agent until condition(log) is true."""
    agent = servers.Process("leasekeeperd", ["chroot", root.path, "/leasekeeperd", "agent", "-config", "/agent.hcl"],
                            root.path.parent / "log", {"PATH": PATH, **variables})
    try:
        agent.wait_for("the expected event", lambda: condition(agent.log_text()))
    finally:
        agent.stop()


def is_rejected(log):
    return "unable to get local issuer certificate" in log


@pytest.fixture(scope="module")
def other_ca(tmp_path_factory):
    directory = tmp_path_factory.mktemp("ca")
    servers.openssl("req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=other", "-keyout", directory / "key",
                    "-out", directory / "ca.pem")
    return directory / "ca.pem"


def test_agent_is_at_most_10_mb():
    assert AGENT.stat().st_size <= 10_000_000


@pytest.mark.parametrize("name", ["leasekeeperd", "leasekeeper"])
def test_program_is_static_and_hardened(name):
    headers = output(run("readelf", "-W", "--file-header", "--segments", "--dynamic", AGENT.with_name(name), env={"PATH": PATH}))
    assert "INTERP" not in headers and "NEEDED" not in headers
    assert "Position-Independent" in headers and "GNU_RELRO" in headers and " RWE " not in headers


def test_agent_fetches_a_secret_in_an_empty_root(root, server):
    configure(root, server, 'ca_cert = "/ca.pem"')
    root.copy(server.ca_file, "/ca.pem")
    assert fetch(root) == "hunter2"


@pytest.mark.parametrize("distribution", BUNDLES)
def test_ca_bundle_is_found(root, server, distribution):
    configure(root, server)
    root.copy(server.ca_file, BUNDLES[distribution])
    assert fetch(root) == "hunter2"


def test_server_is_rejected_without_any_bundle(root, server):
    configure(root, server)
    run_until(root, is_rejected)


@pytest.mark.parametrize(("keys", "variables"), [('ca_cert = "/own.pem"', {}), ("", {"SSL_CERT_FILE": "/own.pem"})])
def test_configured_ca_replaces_the_bundle(root, server, other_ca, keys, variables):
    configure(root, server, keys)
    root.copy(server.ca_file, BUNDLES["rhel"])
    root.copy(other_ca, "/own.pem")
    run_until(root, is_rejected, **variables)
    root.copy(other_ca, BUNDLES["rhel"])
    root.copy(server.ca_file, "/own.pem")
    assert fetch(root, **variables) == "hunter2"


def test_ssl_cert_dir_needs_no_bundle(root, server):
    configure(root, server)
    root.copy(server.ca_file, "/certs/vault.pem")
    assert fetch(root, SSL_CERT_DIR="/certs") == "hunter2"


@pytest.fixture
def listener(server):
    """A TLS server with Vault's certificate, in a private network. It records the method of each request, and refuses it."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def refuse(self):
            self.server.methods.append(self.command)
            self.send_error(403)
        do_POST = do_CONNECT = refuse

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{server.folder}/tls.pem", f"{server.folder}/tls.key")
    with aws.private_network(), http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as listener:
        listener.socket = context.wrap_socket(listener.socket, server_side=True)
        listener.methods, listener.url = [], f"https://127.0.0.1:{listener.server_port}"
        threading.Thread(target=listener.serve_forever, daemon=True).start()
        yield listener
        listener.shutdown()


def test_cloud_login_uses_the_bundle(root, server, listener):
    root.copy(AGENT, "/leasekeeperd")
    root.copy(server.ca_file, BUNDLES["rhel"])
    root.write("/jwt", "a.b.c")
    root.write("/agent.hcl", f"""
        vault {{ address = "{server.address}" }}
        auto_auth {{
          method "aws" {{ config {{ role = "app" }} }}
        }}
        template {{
          contents = "x"
          destination = "/out"
        }}
    """)
    run_until(root, lambda _: "POST" in listener.methods, AWS_ENDPOINT_URL_STS=listener.url, AWS_WEB_IDENTITY_TOKEN_FILE="/jwt",
              AWS_ROLE_ARN="arn:aws:iam::123456789012:role/app", AWS_EC2_METADATA_DISABLED="true")


def test_https_proxy_is_verified_with_the_bundle(root, server, listener):
    configure(root, server)
    root.copy(server.ca_file, BUNDLES["rhel"])
    run_until(root, lambda _: "CONNECT" in listener.methods, VAULT_PROXY_ADDR=listener.url)


@pytest.mark.parametrize("name", FOREIGN_OPENSSL_SETTINGS)
def test_openssl_cnf_of_another_distribution_is_ignored(root, server, name):
    text = f"config_diagnostics = 1\nopenssl_conf = init\n[init]\n{FOREIGN_OPENSSL_SETTINGS[name]}\n"
    configure(root, server)
    root.copy(server.ca_file, BUNDLES["rhel"])
    for directory in ("/etc/pki/tls", "/etc/ssl", "/usr/lib/ssl"):
        root.write(f"{directory}/openssl.cnf", text)
    assert fetch(root) == "hunter2"
    root.at("/password").unlink()
    assert fetch(root, OPENSSL_CONF="/etc/pki/tls/openssl.cnf") == "hunter2"


@pytest.fixture
def nss_root(root):
    """A root whose nsswitch.conf names a service that is a shared library. Loading that library aborts the process."""
    root.add_debian()
    root.write("/etc/nsswitch.conf", "passwd: files systemd\ngroup: files systemd\nhosts: systemd files dns\n")
    subprocess.run(["cc", "-shared", "-fPIC", "-xc", "-", "-o", root.at("/usr/lib/x86_64-linux-gnu/libnss_systemd.so.2")],
                   input="__attribute__((constructor)) static void trap(void) { __builtin_trap(); }", text=True, check=True)
    assert root.bare("getent", "passwd", "alice").returncode < 0
    return root


def test_no_name_service_is_loaded(nss_root, server):
    root = nss_root
    root.copy(server.ca_file, BUNDLES["debian"])
    root.write("/etc/hosts", "127.0.0.1 vault.test\n")
    settings = {"vault_keys": 'tls_server_name = "localhost"', "address": f"https://vault.test:{server.port}"}
    rule = 'listener "unix" { address = "/run/agent.sock" }\nsecret "app" {\n path = "secret/app"\n allow { %s = "%s" }\n}'
    note = "(this static build reads only /etc/passwd and /etc/group)"

    for kind in ("user", "group"):
        configure(root, server, more=rule % (kind, "alice"), **settings)
        done = root.sh("/leasekeeperd agent -config /agent.hcl")
        assert done.returncode == 1 and f'unknown {kind} "alice"; create it, or use its numeric ID {note}' in done.stderr

    configure(root, server, more=rule % ("user", "root"), **settings)
    root.copy(AGENT.with_name("leasekeeper"), "/leasekeeper")
    done = root.sh("""/leasekeeperd agent -config /agent.hcl >/log 2>&1 &
                      /leasekeeper exec -env P=app.password -- printenv P
                      /leasekeeper explain -user alice app""", LEASEKEEPER_SOCKET="/run/agent.sock")
    assert done.stdout == "hunter2\n" and f"alice: there is no such user {note}" in done.stderr, done.stderr
