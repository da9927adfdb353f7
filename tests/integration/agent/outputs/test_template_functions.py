"""Template functions that depend on the world outside the template: file, writeToFile, optionalSecret and pkiCert."""

import os
import re
import shutil
import subprocess
from datetime import datetime, timedelta

import pytest
from daemons import Agent, base_env
from servers import OpenBao, wait_until


@pytest.fixture(scope="module")
def server(scratch):
    started = OpenBao(scratch, "openbao-functions")
    started.start()
    yield started
    started.stop()


@pytest.fixture(scope="module")
def vault(server):
    client = server.vault()
    client.write("sys/mounts/kv", {"type": "kv", "options": {"version": "2"}})
    client.write("sys/mounts/kv1", {"type": "kv"})
    client.write("sys/mounts/pki", {"type": "pki"})
    client.write("pki/root/generate/internal", {"common_name": "root", "key_type": "ec", "ttl": "48h", "not_before_duration": "9h"})
    for role, more in {"web": {}, "unstored": {"no_store": True}, "backdated": {"not_before_duration": "5h"},
                       "lenient": {"enforce_hostnames": False}}.items():
        client.write(f"pki/roles/{role}", {"allow_any_name": True, "allowed_uri_sans": "*", "allowed_user_ids": "*", "key_type": "ec",
                                           "ttl": "1h", **more})
    policy = "".join(f'path "{path}" {{ capabilities = ["read", "update", "list"] }}\n'
                     for path in ("kv/*", "kv1/*", "later/*", "pki/*", "totp/*", "sys/tools/*"))
    client.write("sys/policies/acl/agent", {"policy": policy + 'path "kv1/denied" { capabilities = ["deny"] }'})
    client.write("sys/auth/approle", {"type": "approle"})
    client.write("auth/approle/role/agent", {"token_policies": "agent"})
    wait_until("the KV mount", lambda: client.raw("GET", "kv/data/none")[0] == 404)
    return client


@pytest.fixture
def agent(scratch, vault):
    role_id = vault.read("auth/approle/role/agent/role-id")["data"]["role_id"]
    secret_id = vault.write("auth/approle/role/agent/secret-id", {})["data"]["secret_id"]
    made = Agent(scratch, vault.address, vault.ca_file, role_id, secret_id)
    yield made
    made.stop()


def configure(agent, contents, keys="", top=""):
    return agent.configure(f"""
        listener "unix" {{ address = "@/agent.sock" }}
        {top}
        template {{
          contents = "{contents}"
          destination = "@/out"
          perms = "0600"
          {keys}
        }}""")


def wait_for_output(agent, text):
    agent.process.wait_for(f"the output {text!r}", lambda: agent.read("out") == text)


# --- writeToFile ---


def test_preserve_on_empty_keeps_only_a_file_that_would_be_emptied(agent):
    cases = {"kept": ("preserve_on_empty", "", "old"), "kept-too": ("newline,preserve_on_empty", "", "old"),
             "replaced": ("preserve_on_empty", "new", "new"), "emptied": ("", "", ""), "created": ("preserve_on_empty", "", "")}
    for name in cases.keys() - {"created"}:
        (agent.dir / name).write_text("old")
    configure(agent, "".join(f"{{{{ `{content}` | writeToFile `@/{name}` `` `` `0600` `{flags}` }}}}"
                             for name, (flags, content, _) in cases.items()))
    assert agent.run("-exit-after-auth") == 0 and "unknown flag" not in agent.log()
    assert {name: (agent.dir / name).read_text() for name in cases} == {name: case[2] for name, case in cases.items()}


def test_unknown_flag_of_write_to_file_gives_a_warning(agent):
    configure(agent, "{{ `x` | writeToFile (print `@/a`) `` `` `0600` `newline, apend` }}"
                     "{{ writeToFile `@/b` `` `` `0600` `sync` `x` }}{{ writeToFile `@/c` `` `` `0600` `content` }}")
    checked = agent.check()
    assert checked.returncode == 0 and re.findall(r'unknown flag "(.*?)"', checked.stdout) == ["apend", "sync"]


# --- file ---


@pytest.mark.quick
def test_file_follows_a_kubernetes_volume_an_open_writer_and_a_deletion(agent):
    for version in ("1", "2"):
        (agent.dir / f"..{version}" / "conf").mkdir(parents=True)
        (agent.dir / f"..{version}" / "conf" / "key").write_text(version)
    os.symlink("..1", agent.dir / "..data")
    os.symlink("..data/conf", agent.dir / "conf")
    configure(agent, "{{ file `@/conf/key` }}").start()
    wait_for_output(agent, "1")

    os.symlink("..2", agent.dir / "..data_tmp")
    os.rename(agent.dir / "..data_tmp", agent.dir / "..data")
    wait_for_output(agent, "2")

    with open(agent.dir / "conf" / "key", "ab", buffering=0) as writer:
        writer.write(b"+")
        wait_for_output(agent, "2+")

    (agent.dir / "conf" / "key").unlink()
    agent.wait_log("conf/key failed: No such file or directory")
    assert agent.read("out") == "2+"
    (agent.dir / "conf" / "key").write_text("3")
    wait_for_output(agent, "3")


# --- sprig_randInt ---


def test_a_random_argument_issues_one_certificate_for_each_template(agent, vault):
    contents = ("{{ $n := sprig_randInt 0 9000000000000000000 }}"
                "{{ (secret `pki/issue/web` (printf `common_name=n%d.test` $n)).Data.serial_number }}")
    other = f'template {{ contents = "{contents}" destination = "@/other" perms = "0600" }}'
    before = set(vault.read("pki/certs?list=true")["data"]["keys"])
    assert configure(agent, contents, top=other).run("-exit-after-auth") == 0, agent.log()
    assert agent.read("out") != agent.read("other")
    assert set(vault.read("pki/certs?list=true")["data"]["keys"]) - before == {agent.read("out"), agent.read("other")}


# --- optionalSecret ---

FAST = 'template_config { static_secret_render_interval = "1s" }'


def health(agent):
    return agent.ask("GET", "health")


@pytest.mark.vault
@pytest.mark.parametrize(("path", "field", "body", "written_at"), [
    ("kv/optional", ".Data.data.k", {"data": {"k": "here"}}, "kv/data/optional"),
    ("kv1/optional", ".Data.k", {"k": "here"}, "kv1/optional"),
])
@pytest.mark.quick
def test_an_optional_secret_appears_and_disappears(agent, vault, path, field, body, written_at):
    configure(agent, f"{{{{ with optionalSecret `{path}` }}}}{{{{ {field} }}}}{{{{ else }}}}none{{{{ end }}}}", top=FAST).start()
    wait_for_output(agent, "none")
    assert health(agent).json()["status"] == "ok"
    vault.write(written_at, body)
    wait_for_output(agent, "here")
    assert vault.raw("DELETE", written_at)[0] == 204
    wait_for_output(agent, "none")
    assert health(agent).json()["status"] == "ok"
    assert "failed" not in agent.log()


@pytest.mark.vault
def test_an_optional_secret_appears_with_its_mount(agent, vault):
    configure(agent, "{{ (optionalSecret `later/app`).Data.data.k | sprig_default `none` }}", top=FAST).launch()
    agent.wait_log("no handler for route")
    assert not (agent.dir / "out").exists()
    vault.write("sys/mounts/later", {"type": "kv", "options": {"version": "2"}})
    wait_until("the new mount", lambda: vault.raw("GET", "later/data/app")[0] == 404)
    vault.write("later/data/app", {"data": {"k": "here"}})
    wait_for_output(agent, "here")


def test_one_shot_runs_follow_an_optional_secret(agent, vault):
    configure(agent, "{{ (optionalSecret `kv1/once`).Data.k | sprig_default `none` }}",
              top="template_config { exit_on_retry_failure = true }")
    for method, expected in [("DELETE", "none"), ("DELETE", "none"), ("POST", "here"), ("DELETE", "none")]:
        assert vault.raw(method, "kv1/once", {"k": "here"})[0] == 204
        assert agent.run("-exit-after-auth") == 0, agent.log()
        assert agent.read("out") == expected


@pytest.mark.vault
def test_a_denied_optional_secret_is_an_error(agent):
    configure(agent, "{{ optionalSecret `kv1/denied` }}").launch().wait_log("permission denied")
    assert health(agent).json()["status"] != "ok"
    assert not (agent.dir / "out").exists()


def test_an_outage_does_not_make_an_optional_secret_absent(agent, server, vault):
    vault.write("kv1/outage", {"k": "here"})
    configure(agent, "{{ (optionalSecret `kv1/outage`).Data.k }}", top=FAST).start()
    wait_for_output(agent, "here")
    vault.write("sys/seal", {})
    try:
        agent.wait_log("sealed")
        wait_until("health to report it", lambda: health(agent).json()["status"] != "ok")
        assert agent.read("out") == "here"
    finally:
        server.unseal()
        wait_until("Vault to be active", lambda: vault.raw("GET", "kv1/outage")[0] == 200)


def test_secret_still_fails_for_a_path_that_is_optional_elsewhere(agent):
    other = 'template { contents = "{{ secret `kv1/none` }}" destination = "@/strict" perms = "0600" }'
    configure(agent, "{{ optionalSecret `kv1/none` }}", top=other).launch().wait_log("there is nothing at this path")
    wait_for_output(agent, "<no value>")
    assert not (agent.dir / "strict").exists()


@pytest.mark.parametrize("contents", [
    "{{ with optionalSecret `kv1/first` }}{{ .Data.k }}{{ else }}{{ secret `kv1/fallback` }}{{ end }}",
    "{{ $s := optionalSecret `kv1/first` }}{{ if not $s }}{{ $s = secret `kv1/fallback` }}{{ end }}{{ $s.Data.k }}",
    "{{ (or (optionalSecret `kv1/first`) (secret `kv1/fallback`)).Data.k }}",
])
def test_the_fallback_of_an_existing_optional_secret_is_not_requested(agent, vault, contents):
    vault.write("kv1/first", {"k": "first"})
    assert configure(agent, contents).run("-exit-after-auth") == 0
    assert agent.read("out") == "first"
    assert "fallback" not in agent.log()


@pytest.mark.vault
def test_an_empty_list_is_not_an_absent_optional_secret(agent):
    assert configure(agent, "{{ secrets `kv1/empty` | toJSON }}").run("-exit-after-auth") == 0
    assert agent.read("out") == "[]"
    assert "optional" not in agent.log()


def test_check_and_policy_know_optional_secrets(agent):
    configure(agent, "{{ optionalSecret `kv/data/extra` }}")
    policy = subprocess.run([agent.program, "policy", "-config", agent.config_file], capture_output=True, text=True, check=True).stdout
    assert re.search(r'path "kv/data/extra" {\s+capabilities = \["read"\]', policy), policy
    assert configure(agent, "{{ optionalSecret `auth/token/lookup-self` }}").run("-check") == 1
    assert "never hands out tokens" in agent.log()


@pytest.mark.vault
def test_write_that_returns_nothing_renders(agent, vault):
    vault.write("sys/mounts/totp", {"type": "totp"})
    contents = "{{ with secret `totp/keys/app` `key=JBSWY3DPEHPK3PXP` }}data{{ end }}imported"
    assert configure(agent, contents).run("-exit-after-auth") == 0, agent.log()
    assert agent.read("out") == "imported"
    assert vault.read("totp/code/app")["data"]["code"]


@pytest.mark.parametrize("call", ["writeToFile `@/key` $p `` `0600` ``", "writeToFile (print `/proc/` $p) `` `` `0600` ``", "file $p",
                                  "secret `sys/tools/random` (print `format=` $p)"])
def test_error_does_not_quote_a_secret_in_the_wrong_place(agent, vault, call):
    vault.write("kv1/misplaced", {"password": "s3cret-Pa55word"})
    configure(agent, "{{ $p := (secret `kv1/misplaced`).Data.password }}{{ " + call + " }}").launch()
    agent.process.wait_for("the error", lambda: re.search(r"computed value|<format>", agent.log()))
    assert "s3cret" not in agent.log() + agent.ask("GET", "status").text


# --- pkiCert ---

BUNDLE = "{{ .Cert }}{{ .CA }}{{ .Key }}"
NAMES = "`common_name=a.test` `alt_names=b.test, c@a.test` `ip_sans=127.0.0.1,0::1` `uri_sans=spiffe://a/b`"


def certificate(arguments="`common_name=a.test`", body=BUNDLE, role="web"):
    return f"{{{{ with pkiCert `pki/issue/{role}` {arguments} }}}}{body}{{{{ end }}}}"


def render_once(agent, contents, keys=""):
    assert configure(agent, contents, keys).run("-exit-after-auth") == 0, agent.log()
    return agent.read("out")


def reboot(agent):
    agent.stop()
    shutil.rmtree(agent.state)


def status_of_secret(agent):
    (secret,) = agent.ask("GET", "status").json()["secrets"]
    return secret


@pytest.mark.vault
@pytest.mark.parametrize("contents", [
    certificate(),
    certificate(NAMES + " `ttl=30m` `private_key_format=pkcs8`", "{{ .Key }}{{ .Cert }}{{ range .CAChain }}{{ . }}{{ end }}"),
    certificate("`common_name=a.test` `exclude_cn_from_sans=true`", "a: |{{ sprig_nindent 2 .Cert }}{{ indent 2 .Key }}"),
    certificate("`common_name=a.test` `remove_roots_from_chain=true`", BUNDLE + "{{ len .CAChain }}"),
    certificate().replace("pki/issue", "pki/issuer/default/issue"),
    certificate("`common_name=a_b.test`", role="lenient"),
], ids=["bundle", "names", "indented", "without roots", "named issuer", "underscore"])
def test_pki_cert_adopts_its_destination_after_a_reboot(agent, contents):
    first = render_once(agent, contents)
    reboot(agent)
    assert render_once(agent, contents) == first, agent.log()
    assert render_once(agent, contents) == first, agent.log()


@pytest.mark.quick
def test_pki_cert_adopts_its_destination_in_compatibility_mode(agent):
    first = render_once(agent, certificate())
    reboot(agent)
    command = [agent.program, "agent", f"-config={agent.config_file}", "-exit-after-auth"]
    result = subprocess.run(command, env=base_env(), capture_output=True, text=True, check=True, timeout=60)
    assert agent.read("out") == first, result.stderr


@pytest.mark.vault
def test_a_rotation_replaces_an_adopted_certificate(agent):
    first = render_once(agent, certificate())
    reboot(agent)
    agent.start().process.wait_for("the template", lambda: health(agent).json()["status"] == "ok")
    assert agent.read("out") == first
    assert agent.ask("POST", "rotate").status == 202
    agent.process.wait_for("a new certificate", lambda: agent.read("out") != first)


@pytest.mark.parametrize(("before", "after", "reason"), [
    (certificate(), certificate("`common_name=b.test`"), "its names differ"),
    (certificate(), certificate("`common_name=a.test` `ip_sans=127.0.0.1`"), "its names differ"),
    (certificate(NAMES), certificate(), "its names differ"),
    (certificate(), certificate("`common_name=a.test` `ttl=10m`"), "its lifetime or key format"),
    (certificate(), certificate("`common_name=a.test` `private_key_format=pkcs8`"), "its lifetime or key format"),
    (certificate(), certificate("`common_name=a.test` `user_ids=a`"), "cannot be compared"),
    (certificate(body="{{ .Cert }}"), certificate(), "does not hold its private key"),
    (certificate(body="{{ .Cert }}") + certificate("`common_name=b.test`", "{{ .Key }}"), certificate(), "does not belong to it"),
    (certificate() + certificate("`common_name=b.test`"), certificate(), "exactly one certificate"),
    (certificate(role="unstored"), certificate(role="unstored"), "Vault did not confirm"),
    (certificate(role="backdated"), certificate(role="backdated"), "it is due for replacement"),
], ids=range(11))
def test_pki_cert_does_not_adopt_what_does_not_fit(agent, before, after, reason):
    first = render_once(agent, before)
    reboot(agent)
    assert render_once(agent, after).split("-----END")[0] not in first
    assert reason in agent.log()


@pytest.mark.vault
def test_pki_cert_does_not_adopt_a_revoked_certificate(agent, vault):
    first = render_once(agent, certificate())
    vault.write("pki/revoke", {"certificate": first[:first.index("-----BEGIN", 1)]})
    reboot(agent)
    assert render_once(agent, certificate()) != first
    assert "the certificate was revoked" in agent.log()


def test_pki_cert_does_not_adopt_a_file_that_others_can_write(agent):
    first = render_once(agent, certificate())
    reboot(agent)
    (agent.dir / "out").chmod(0o666)
    assert render_once(agent, certificate()) != first
    assert "another user can write the file" in agent.log()


def forge(directory, serial):
    """Return a certificate for a.test with its key, and the CA of our own that signed it."""
    new = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-days", "1"]
    for more in (["-subj", "/CN=other", "-keyout", "ca.key", "-out", "ca.pem"],
                 ["-CA", "ca.pem", "-CAkey", "ca.key", "-set_serial", "0x" + serial.replace(":", ""), "-subj", "/CN=a.test", "-addext",
                  "subjectAltName=DNS:a.test", "-addext", "basicConstraints=CA:FALSE", "-keyout", "leaf.key", "-out", "leaf.pem"]):
        subprocess.run(new + more, cwd=directory, capture_output=True, check=True)
    return (directory / "leaf.pem").read_text() + (directory / "leaf.key").read_text(), (directory / "ca.pem").read_text()


@pytest.mark.vault
def test_pki_cert_publishes_no_certificate_that_vault_did_not_supply(agent, vault):
    contents = certificate(body="{{ .Cert }}{{ .Key }}{{ range .CAChain }}{{ . }}{{ end }}")
    first = render_once(agent, contents)
    leaf, ca = forge(agent.dir, vault.write("pki/issue/web", {"common_name": "a.test"})["data"]["serial_number"])
    reboot(agent)
    (agent.dir / "out").write_text(first + ca)
    assert render_once(agent, contents) == first
    reboot(agent)
    (agent.dir / "out").write_text(leaf + ca)
    second = render_once(agent, contents)
    assert ca not in second and leaf.split("-----END")[0] not in second
    assert "differs from Vault's copy" in agent.log()


@pytest.mark.vault
def test_revoked_certificate_does_not_return_from_the_saved_state(agent, vault):
    first = render_once(agent, certificate())
    vault.write("pki/revoke", {"certificate": first[:first.index("-----BEGIN", 1)]})
    (agent.dir / "out").unlink()
    agent.start().process.wait_for("a new certificate", lambda: agent.read("out") not in ("", first))
    assert "the certificate was revoked" in agent.log()


@pytest.mark.parametrize(("contents", "is_replaced"), [
    (certificate(body="{{ .CA }}"), False),
    (certificate(body="{{ range .CAChain }}{{ . }}{{ end }}"), False),
    ("{{ with secret `pki/issue/web` `common_name=a.test` }}{{ .Data.issuing_ca }}{{ end }}", True),
], ids=["issuer", "chain", "secret"])
@pytest.mark.parametrize("is_added_later", [False, True])
def test_adopted_certificate_serves_other_templates_unless_they_need_the_response(agent, contents, is_replaced, is_added_later):
    pair = certificate(body="{{ .Cert }}{{ .Key }}")
    first = render_once(agent, pair)
    reboot(agent)
    if is_added_later:
        assert render_once(agent, pair) == first
    other = f'template {{ contents = "issuer: {contents}" destination = "@/ca" perms = "0600" }}'
    assert configure(agent, pair, top=other).run("-exit-after-auth") == 0, agent.log()
    assert agent.read("ca").startswith("issuer: -----BEGIN CERTIFICATE-----"), agent.log()
    second = agent.read("out")
    assert (second != first) == is_replaced
    assert agent.run("-exit-after-auth") == 0
    assert agent.read("out") == second


def test_a_changed_role_gives_a_new_certificate_while_the_state_exists(agent):
    first = render_once(agent, certificate())
    assert render_once(agent, certificate(role="unstored")) != first


# --- renew_at ---


def wait_for_replacement_at(agent, least, most):
    def planned():
        secret = status_of_secret(agent)
        if secret["state"] != "valid":
            return False
        issued, due, expires = (datetime.fromisoformat(secret[key]) for key in ("issued_at", "next_action_at", "expires_at"))
        return least - 0.002 <= (due - issued) / (expires - issued) <= most + 0.002
    agent.process.wait_for(f"a replacement at {least} to {most} of the lifetime", planned)


BLOCK = """listener "unix" { address = "@/agent.sock" }
           certificate "c" { path = "pki/sign/web" common_name = "a.test" %s allow { user = @UID } }"""


@pytest.mark.parametrize("write", [
    lambda agent, key: agent.configure(BLOCK % key),
    lambda agent, key: configure(agent, certificate(), keys=key),
    lambda agent, key: configure(agent, certificate(), top=f"template_config {{ {key} }}"),
], ids=["certificate", "template", "template_config"])
def test_renew_at_applies_at_start_reload_and_restart(agent, write):
    write(agent, "renew_at = 0.3").start()
    wait_for_replacement_at(agent, 0.285, 0.3)
    version = status_of_secret(agent)["version"]
    for key, least, most in [("", 0.616, 0.717), ("renew_at = 0.9", 0.855, 0.9)]:
        write(agent, key)
        assert agent.ask("POST", "reload").status == 200
        wait_for_replacement_at(agent, least, most)
    agent.stop()
    agent.start()
    wait_for_replacement_at(agent, 0.855, 0.9)
    assert status_of_secret(agent)["version"] == version


def test_the_lowest_renew_at_applies_to_a_shared_certificate(agent):
    other = f'template {{ contents = "{certificate()}" destination = "@/other" perms = "0600" renew_at = 0.2 }}'
    configure(agent, certificate(), "renew_at = 0.5", other).start()
    wait_for_replacement_at(agent, 0.19, 0.2)
    configure(agent, certificate(), "renew_at = 0.5")
    assert agent.ask("POST", "reload").status == 200
    wait_for_replacement_at(agent, 0.475, 0.5)


@pytest.mark.ci("the certificate lasts 20 s")
def test_a_certificate_is_replaced_at_renew_at(agent):
    configure(agent, certificate("`common_name=a.test` `ttl=20s`"), "renew_at = 0.1").start()
    first = status_of_secret(agent)
    second = wait_until("a new version", lambda: (s := status_of_secret(agent))["version"] > first["version"] and s)
    assert datetime.fromisoformat(first["expires_at"]) - datetime.fromisoformat(second["issued_at"]) > timedelta(seconds=8)


@pytest.mark.parametrize("value", ["0", "0.95", "50", '"half"', "true"])
def test_renew_at_must_be_a_fraction(agent, value):
    assert configure(agent, certificate(), f"renew_at = {value}").run("-check") == 1
    assert "from 0.1 to 0.9" in agent.log()
