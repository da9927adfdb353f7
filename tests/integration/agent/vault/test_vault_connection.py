"""The connection to Vault: trusted CAs, environment variables, consistency headers, and the checks of -check."""

import json
import os
import ssl
import subprocess
from pathlib import Path

from lease_support import daemon_command, put_file
from scene import secret
from vault import Authority


def ca_text(scene):
    return Path(scene.vault.ca_cert).read_text()


def other_ca_text(scene):
    return Path(Authority(scene.scratch.folder(scene.agent.name + "-ca", os.geteuid(), 0o700)).ca_cert).read_text()


def replace_in_config(scene, old, new):
    original = scene.agent.config_text
    scene.agent.config_text = lambda: original().replace(old, new)


def trust(scene, line):
    replace_in_config(scene, f'ca_cert = "{scene.agent.ca_file}"', line)


def ca_directory(scene, files):
    directory = Path(scene.scratch.folder(scene.agent.name + "-cas", scene.agent.uid, 0o755))
    for name, text in files.items():
        (directory / name).write_text(text)
        (directory / name).chmod(0o644)
    return directory


def check(scene, **env):
    scene.agent.blocks = [secret("db")]
    scene.agent.write_config()
    command = [*daemon_command(scene.agent, "leasekeeperd"), "-config", scene.agent.config_file, "-check"]
    run = subprocess.run(command, capture_output=True, text=True, check=False, env=env, timeout=30)
    return run.returncode, run.stdout + run.stderr


def assert_refused(scene, message, **env):
    code, output = check(scene, **env)
    assert code != 0 and message in output, output


def test_ca_path_needs_no_hash_links_and_is_read_again(scene):
    directory = ca_directory(scene, {"company.crt": other_ca_text(scene), "README": "Not a certificate."})
    trust(scene, f'ca_path = "{directory}"')
    scene.start(secret("db"), ready=False)
    scene.wait_log("unable to get local issuer certificate")
    assert scene.count() == 0
    (directory / "company.crt").write_text(ca_text(scene))
    scene.agent.wait_ready()


def test_ca_bundle_may_have_blank_lines_indentation_and_comments(scene):
    messy = "".join(f"  {line}\u00a0\r\n\r\n" for line in ca_text(scene).splitlines())
    Path(scene.agent.ca_file).write_text(f"# Another CA\n{other_ca_text(scene)}\n\n{messy}", encoding="utf-8")
    scene.start(secret("db"))


def test_commented_out_certificate_is_neither_trusted_nor_an_error(scene):
    scene.agent.write_credentials()
    good = ca_text(scene)
    Path(scene.agent.ca_file).write_text("".join(f"# {line}\n" for line in good.splitlines()) + good)
    assert check(scene)[0] == 0
    Path(scene.agent.ca_file).write_text("#" + good)
    assert_refused(scene, "contains no PEM certificate")


def test_ca_comes_from_the_environment(scene):
    trust(scene, "")
    directory = ca_directory(scene, {"ca.pem": ca_text(scene)})
    for env in (
        {"VAULT_CACERT_BYTES": ca_text(scene)},
        {"SSL_CERT_FILE": scene.agent.ca_file},
        {"SSL_CERT_DIR": f"/nonexistent:{directory}"},
    ):
        scene.vault.forget_requests()
        scene.start(secret("db"), env=env)
        scene.vault.wait_for("auth/token/lookup-self")
        scene.stop()


def test_configured_ca_outranks_ssl_cert_file(scene):
    directory = ca_directory(scene, {"ca.pem": ca_text(scene)})
    Path(scene.agent.ca_file).write_text(other_ca_text(scene))
    env = {"SSL_CERT_FILE": str(directory / "ca.pem"), "SSL_CERT_DIR": str(directory)}
    scene.start(secret("db"), ready=False, env=env)
    scene.wait_log("unable to get local issuer certificate")
    assert scene.count() == 0
    scene.agent.write_ca(scene.vault.ca_cert)
    scene.agent.wait_ready()


def test_vault_headers_are_sent_with_every_request_and_never_logged(scene):
    headers = {"X-Gateway-Key": "gateway-secret-value", "X-Empty": "", "Content-Length": "1"}
    scene.start(secret("db"), env={"VAULT_HEADERS": json.dumps(headers)})
    seen = {(r.headers.get("x-gateway-key"), r.headers.get("x-empty")) for r in scene.vault.requests()}
    assert seen == {("gateway-secret-value", "")}
    assert "gateway-secret-value" not in scene.agent.process.log_text()


def test_check_reports_bad_and_ignored_variables(scene):
    scene.agent.write_credentials()
    assert_refused(scene, "VAULT_HEADERS is not a JSON object", VAULT_HEADERS="A: b")
    assert_refused(scene, "are reserved", VAULT_HEADERS='{"x-vault-token": "t"}')
    assert_refused(scene, "not a string", VAULT_HEADERS='{"A": 1}')
    assert_refused(scene, "control character", VAULT_HEADERS='{"A": "b\\r\\nC: d"}')
    assert_refused(scene, "VAULT_CACERT_BYTES: CA certificate text: contains no PEM", VAULT_CACERT_BYTES="/etc/ca.pem")
    code, output = check(scene, VAULT_MAX_RETRIES="3", VAULT_SERVICE_HOST="10.0.0.1")
    assert code == 0 and "VAULT_MAX_RETRIES is ignored" in output and "VAULT_SERVICE_HOST" not in output


def test_check_parses_certificates(scene):
    scene.agent.write_credentials()
    good = ca_text(scene)
    lines = good.splitlines(keepends=True)
    damaged = "".join(lines[:2] + lines[3:])
    for content, message in (
        ((good + damaged).encode(), f"the certificate at line {len(lines) + 1} is damaged"),
        (good.encode("utf-16-le"), "is not UTF-8 text"),
        (ssl.PEM_cert_to_DER_cert(good), "is DER"),
        (b"#" * (5 << 20), "larger than 4 MiB"),
    ):
        Path(scene.agent.ca_file).write_bytes(content)
        assert_refused(scene, message)

    directory = ca_directory(scene, {"bad.pem": damaged})
    trust(scene, f'ca_path = "{directory}"')
    assert_refused(scene, "has no file with a PEM certificate")
    put_file(scene.agent, "ca.pem", good)
    (directory / "good.pem").symlink_to(Path(scene.agent.conf, "ca.pem"))
    code, output = check(scene)
    assert code == 0 and "bad.pem: the certificate at line 1 is damaged" in output

    put_file(scene.agent, "cert", Path(scene.vault.cert).read_text())
    put_file(scene.agent, "key", Path(scene.vault.authority.ca_key).read_text())
    scene.agent.vault_lines = [f'client_cert = "{scene.agent.conf}/cert"', f'client_key = "{scene.agent.conf}/key"']
    assert_refused(scene, "does not belong to")
    put_file(scene.agent, "key", Path(scene.vault.key).read_text())
    assert check(scene)[0] == 0


def test_check_refuses_the_credential_files_that_the_daemon_refuses(scene):
    scene.agent.write_credentials()
    put_file(scene.agent, "role-id", "x" * 17000)
    assert_refused(scene, "is larger than 16 KiB")


def test_blank_credential_file_is_only_a_warning(scene):
    """The daemon waits until the file is filled."""
    scene.agent.write_credentials()
    put_file(scene.agent, "role-id", " \n")
    code, output = check(scene)
    assert code == 0 and "contains only white space" in output


def test_index_is_still_sent_when_forwarding_is_rejected(scene):
    scene.model.hashicorp = True
    scene.model.index = "djE6MGI1ZTo3OjA6"
    scene.start(secret("db"))
    assert [r.status for r in scene.vault.requests()].count(400) == 1
    assert scene.vault.requests("database/creds/db")[0].headers["x-vault-index"] == scene.model.index


def test_wrapping_token_survives_refusals_that_are_not_about_it(scene):
    old = "remove_secret_id_file_after_reading = false"
    replace_in_config(scene, old, f'secret_id_response_wrapping_path = "{scene.model.wrap_path}"')
    scene.vault.script("sys/wrapping/lookup", [{"status": 400, "body": {"errors": ["error performing token check"]}}])
    scene.vault.script("sys/wrapping/unwrap", [{"status": 400, "body": {"errors": ["failed to parse JSON input"]}}])
    scene.agent.blocks = [secret("db")]
    scene.agent.write_config()
    scene.agent.write_credentials()
    put_file(scene.agent, "secret-id", scene.model.wrap(next(iter(scene.model.secret_ids))))
    scene.relaunch()
    assert "somebody else may have" not in scene.agent.process.log_text()
