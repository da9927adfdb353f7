"""-check=live on the real server: what it reports, and that it changes nothing."""

import base64
import json
import os
import socket
import uuid

import cases
import pytest
from daemons import Agent, approle
from live_check import files_of, parse_rows
from servers import free_port
from vault import FakeVault

pytestmark = pytest.mark.vault
VALUE = "Zq7-secret-value"


def template(name, text, keys=""):
    return f'template {{\n destination = "@/{name}"\n contents = {json.dumps(text)}\n {keys}\n}}\n'


def rows_of(agent, output):
    assert VALUE not in output
    return parse_rows(agent, output)


def check(agent, status, *flags):
    before = files_of(agent)
    run = agent.check("-check=live", "-log-level=trace", *flags)
    print(run.stdout)
    assert (run.returncode, files_of(agent)) == (status, before)
    return rows_of(agent, run.stdout)


class Site:
    """A role with its own mounts. In configurations and policies, TAG stands for their common prefix."""

    def __init__(self, scratch, server):
        self.scratch, self.server, self.root, self.tag = scratch, server, server.vault(), f"live{uuid.uuid4().hex[:8]}"
        self.role = f"auth/{self.tag}/role/r"
        for name, kind in (("kv", "kv-v2"), ("db", "database"), ("pki", "pki")):
            self.root.write(f"sys/mounts/{self.tag}/{name}", {"type": kind})
        self.root.write(f"sys/auth/{self.tag}", {"type": "approle"})
        self.root.write(self.role, {"token_policies": self.tag, "role_id": self.tag})
        self.grant("TAG/*", "sys/leases/revoke")
        cases.send(self.root, "POST", f"{self.tag}/kv/data/app", {"data": {"p": VALUE}})

    def grant(self, *paths):
        rules = "".join(f'path "{path}" {{ capabilities = ["create", "read", "update", "list"] }}\n' for path in paths)
        self.root.write(f"sys/policies/acl/{self.tag}", {"policy": rules.replace("TAG", self.tag)})

    def secret_id(self, is_wrapped):
        response = self.root.write(f"{self.role}/secret-id", {}, {"X-Vault-Wrap-TTL": "10m"} if is_wrapped else None)
        return response["wrap_info"]["token"] if is_wrapped else response["data"]["secret_id"]

    def agent(self, text, is_wrapped=False, **options):
        login = approle(lambda: self.tag, lambda: self.secret_id(is_wrapped), f"{self.role}/secret-id" if is_wrapped else "",
                        f'mount_path = "auth/{self.tag}"')
        login.block = login.block.replace("reading = false", "reading = true")
        agent = Agent(self.scratch, self.server.address, login=login, **options)
        agent.write_ca(self.server.ca_file)
        return agent.configure(text.replace("TAG", self.tag))

    def requests(self):
        """Return what the audit log has of the role's logins and tokens, except for mount lookups."""
        entries = [e["request"] for e in self.server.audit_entries(self.tag)
                   if e["type"] == "request" and "root" not in e.get("auth", {}).get("policies", [])]
        return [f"{r['operation']} {r['path']}".replace(self.tag, "TAG") for r in entries if "/ui/mounts/" not in r["path"]]


@pytest.fixture
def site(scratch, pair):
    return Site(scratch, pair.bao)


KV = '{{ (secret "TAG/kv/app").Data.data.p }}'
DATABASE = '{{ (secret "TAG/db/creds/app").Data.password }}'
CERTIFICATE = '{{ with pkiCert "TAG/pki/issue/web" "common_name=a" }}{{ .Key | writeToFile "@/key" "" "" "0600" }}{{ end }}'
BLOCKS = """
pid_file = "@/pid"
log_file = "@/agent.log"
listener "unix" { address = "@/agent.sock" }
listener "credential" { address = "@/credential.sock" }
credential "p" { unit = "a.service" secret = "kv" field = "p" }
proxy "app" {
  allow { user = "@UID" }
  path "TAG/kv/data/*" { capabilities = ["read"] }
}
secret "kv" {
  path = "TAG/kv/app"
  file "@/kv.json" {}
  on_change { exec = ["touch", "@/hook-ran"] }
}
certificate "tls" {
  path = "TAG/pki/sign/web"
  common_name = "a"
  directory "@/tls" {}
}
"""


@pytest.mark.parametrize("mode", ["", "agent"])
def test_nothing_changes_in_vault_or_in_the_file_system(site, mode):
    agent = site.agent(BLOCKS + template("same", KV) + template("new/file", KV, 'command = "touch @/ran"')
                       + template("other", "a\nb\n" + KV, 'perms = "0644" backup = true')
                       + template("db", DATABASE) + template("pem", CERTIFICATE)
                       + template("put", '{{ secret "TAG/kv/app" "p=new" }}')
                       + template("writer", '{{ "x" | writeToFile "@/sub/written" "" "" "0600" }}'), mode=mode)
    agent.edit("auto_auth {", 'auto_auth {\n sink "file" { config = { path = "@/sink" } }')
    cases.write(agent.dir / "same", VALUE)
    cases.write(agent.dir / "other", {"text": "a\nb\nold", "mode": "0640"})
    rows = check(agent, 3)
    assert {name: text.split(":")[0] for name, text in rows.items()} == {
        **dict.fromkeys(["login", 'secret "kv"', 'credential "p"', 'proxy "app"', "pid", "leases"], "ok"), "same": "identical",
        **dict.fromkeys(["kv.json", "new/file", "other", "writer", "sub/written", "sink"], "differs"),
        **({"listener agent.sock": "differs"} if mode else {}),
        **dict.fromkeys(["tls", "db", "pem", "key", "put"], "not rendered")}
    assert rows["other"] == "differs: line 3; the mode would change from 0640 to 0644"
    assert rows["db"] == (f"not rendered: it would issue credentials at {site.tag}/db/creds/app (permitted); no command would run, "
                          "so restart the program that reads it before the old credentials expire, unless it rereads the file")
    assert rows["new/file"].endswith("its command would run") and "old certificate expires" in rows["pem"]
    assert [request for request in site.requests() if request != "update sys/capabilities-self"] == [
        "update auth/TAG/login", "read auth/token/lookup-self", "read TAG/kv/data/app"]


def test_directory_of_a_secret_is_compared_field_by_field(site):
    text = 'secret "kv" {\n path = "TAG/kv/app"\n directory "@/kv" {}\n}\n'
    agent = site.agent(text)
    agent.edit("reading = true", "reading = false")
    cases.send(site.root, "POST", f"{site.tag}/kv/data/app", {"data": {"p": VALUE, "port": 5432}})
    assert check(agent, 3)["kv"].startswith("differs")
    assert agent.command(*agent.words, f"-config={agent.config_file}", "-exit-after-auth").returncode == 0
    assert {path.name: path.read_text() for path in (agent.dir / "kv").iterdir()} == {"p": VALUE, "port": "5432"}
    assert check(agent, 0)["kv"] == "identical"
    cases.send(site.root, "POST", f"{site.tag}/kv/data/app", {"data": {"p": VALUE}})
    assert check(agent, 3)["kv"].startswith("differs")
    cases.send(site.root, "POST", f"{site.tag}/kv/data/app", {"data": {"a/b": VALUE}})
    assert "its name contains a slash" in check(agent, 1)["kv"]


def test_binary_value_is_decoded_and_a_taken_path_is_explained(site):
    binary = bytes(range(256))
    agent = site.agent('secret "kv" {\n path = "TAG/kv/app"\n file "@/raw" { format = "raw"  field = "p12"  decode = "base64" }\n'
                       ' directory "@/kv" { decode = "base64"  decode_fields = ["p12"] }\n}\n')
    agent.edit("reading = true", "reading = false")
    cases.send(site.root, "POST", f"{site.tag}/kv/data/app", {"data": {"p12": base64.encodebytes(binary).decode(), ".p": "changeit"}})
    (agent.dir / "kv").mkdir()
    assert "the agent must create it as a symbolic link" in check(agent, 1)["kv"]
    (agent.dir / "kv").rmdir()
    assert agent.command(*agent.words, f"-config={agent.config_file}", "-exit-after-auth").returncode == 0
    assert [(agent.dir / name).read_bytes() for name in ("raw", "kv/p12", "kv/.p")] == [binary, binary, b"changeit"]
    assert check(agent, 0).items() >= {("raw", "identical"), ("kv", "identical")}
    cases.send(site.root, "POST", f"{site.tag}/kv/data/app", {"data": {"p12": VALUE + "!"}})
    assert '"p12" is not a string of padded base64' in check(agent, 1)["raw"]


def test_missing_permissions_are_named_until_they_are_granted(site):
    agent = site.agent(template("kv", KV) + template("db", DATABASE) + template("pem", CERTIFICATE))
    site.grant("other")
    assert "on KV version 2" in check(agent, 1)["kv"]
    site.grant("TAG/kv/data/other")
    rows = check(agent, 1)
    for name, path, capability in (("kv", f"{site.tag}/kv/data/app", "read"), ("db", f"{site.tag}/db/creds/app", "read"),
                                   ("pem", f"{site.tag}/pki/issue/web", "update")):
        assert rows[name] == f'fails: the policy lacks path "{path}" {{ capabilities = ["{capability}"] }}'
    site.grant("TAG/*", "sys/leases/revoke")
    check(agent, 3)


def test_role_with_the_printed_policy_is_told_what_the_check_needs(site):
    agent = site.agent(template("kv", KV) + template("db", DATABASE))
    policy = agent.command("policy", f"-config={agent.config_file}").stdout
    rule = 'path "sys/capabilities-self" { capabilities = ["update"] }'
    site.root.write(site.role, {"token_no_default_policy": True})
    site.root.write(f"sys/policies/acl/{site.tag}", {"policy": policy})
    rows = check(agent, 3)
    assert rule in rows["db"] and rule in rows["leases"] and rows["leases"].startswith("not checked")
    assert rows["kv"].startswith("differs")
    site.root.write(f"sys/policies/acl/{site.tag}", {"policy": policy + rule})
    rows = check(agent, 3)
    assert "(permitted)" in rows["db"] and rows["leases"].startswith("ok")


def test_leases_must_be_renewable_but_need_not_be_revocable(site):
    agent = site.agent(template("db", DATABASE), mode="agent")
    assert "may stop working before their TTL ends" in check(agent, 0)["leases"]
    site.grant("TAG/*")
    assert check(agent, 0)["leases"] == (
        "ok: they may be renewed; replaced credentials stay valid until they expire, as with Vault Agent")
    site.root.write(site.role, {"token_no_default_policy": True})
    site.grant("TAG/*", "sys/capabilities-self", "auth/token/*")
    assert check(agent, 1)["leases"].startswith('fails: the policy lacks path "sys/leases/renew"')


def test_only_paths_that_issue_leases_get_a_row_for_leases(site):
    site.grant("TAG/*")
    site.root.write(f"sys/mounts/{site.tag}/kv1", {"type": "kv"})
    site.root.write(f"{site.tag}/kv1/creds/app", {"p": VALUE, "ttl": "1h"})
    agent = site.agent(template("kv", KV) + template("kv1", '{{ (secret "TAG/kv1/creds/app").Data.p }}') + template("pem", CERTIFICATE)
                       + template("static", DATABASE.replace("creds", "static-creds")), mode="agent")
    assert "leases" not in check(agent, 3)
    proxy = site.agent(BLOCKS.replace("kv/data/*", "kv1/creds/*"))
    assert "leases" not in check(proxy, 3)
    assert check(proxy.edit("kv1/creds", "db/creds"), 3)["leases"].startswith("ok")


def test_batch_token_works(site):
    site.root.write(site.role, {"token_type": "batch"})
    assert "(permitted)" in check(site.agent(template("db", DATABASE)), 0)["db"]
    agent = site.agent(template("out", KV))
    assert check(agent, 3)["login"].startswith("ok")
    assert agent.run("-exit-after-auth") == 0
    assert check(agent, 0)["out"] == "identical"


@pytest.mark.parametrize("uses", [1, 5])
def test_token_with_limited_uses_is_refused_as_by_the_agent(site, uses):
    site.root.write(site.role, {"token_num_uses": uses})
    agent = site.agent(template("out", KV))
    assert "set token_num_uses = 0" in check(agent, 1)["login"]
    assert site.requests() == ["update auth/TAG/login"]
    assert agent.run("-exit-after-auth") == 1 and "set token_num_uses = 0" in agent.log()


def test_token_file_with_limited_uses_loses_only_one(site):
    token = site.root.write("auth/token/create", {"policies": [site.tag], "num_uses": 5})["auth"]["client_token"]
    agent = site.agent(template("out", KV))
    cases.write(agent.dir / "sink", token)
    assert "set token_num_uses = 0" in check(agent, 1, "-check-token-file=sink")["login"]
    assert site.root.write("auth/token/lookup", {"token": token})["data"]["num_uses"] == 4


def test_failures_are_reported_without_secret_values(site):
    value = '{{ $p := (secret "TAG/kv/app").Data.data.p }}'
    site.root.write(f"{site.tag}/kv/data/there/{VALUE}", {"data": {"a": "b"}})
    wrong = {"path": (value + '{{ secret (print "TAG/kv/" $p) }}', "", "/kv/data/<computed>"),
             "key": (value + '{{ (secret (print "TAG/kv/there/" $p)).Data.x }}', "error_on_missing_key = true", 'no key "x"'),
             "number": (value + "{{ parseInt $p }}", "", "parseInt"),
             "file": (value + "{{ file $p }}", "", "(a computed value)"),
             "mount": ('{{ secret "TAG/typo/app" }}', "", "no secrets engine"),
             "command": (KV, 'command = "no-such-program reload"', "the command no-such-program is missing"),
             "no/directory": (KV, "create_dest_dirs = false", "its directory does not exist")}
    agent = site.agent("".join(template(name, text, keys) for name, (text, keys, _) in wrong.items())
                       + template("fine", value + '{{ "x" | writeToFile $p "" "" "0600" }}', 'command = "cd / && true"'))
    rows = check(agent, 1)
    for name, (_, _, reason) in wrong.items():
        assert rows[name].startswith("fails") and reason in rows[name]
    assert rows["fine"].startswith("differs")


def test_content_of_a_file_does_not_become_the_name_of_a_row(site):
    agent = site.agent(template("out", '{{ writeToFile (file "@/password") "" "" "0600" "copy" }}'))
    cases.write(agent.dir / "password", VALUE)
    assert "(a computed value)" in check(agent, 3)


def test_exec_program_is_not_started(site):
    agent = site.agent(f'env_template "P" {{ contents = {json.dumps(KV)} }}\nexec {{ command = ["touch", "@/ran"] }}', mode="agent")
    assert check(agent, 0)['env_template "P"'] == "ok: rendered"
    assert check(agent.edit('"touch"', '"no-such-program"'), 1)["exec"].startswith("fails")


def test_unwritable_destination_fails_until_it_is_writable(site, scratch):
    agent = site.agent(template("closed/out", KV), user=scratch.ids.agent)
    (agent.dir / "closed").mkdir(0o555)
    assert agent.run("-check=live") == 1 and "cannot write it: Permission denied" in agent.log()
    os.chown(agent.dir / "closed", agent.uid, -1)
    (agent.dir / "closed").chmod(0o755)
    assert agent.run("-check=live") == 3


def test_wrapped_secret_id_is_left_for_the_agent_whose_token_then_serves(site):
    agent = site.agent(template("out", KV) + 'secret "kv" {\n path = "TAG/kv/app"\n file "@/kv.json" {}\n}', is_wrapped=True)
    assert "use -check-token-file" in check(agent, 1)["login"]
    mistaken = check(agent, 1, "-check-token-file=secret-id")
    assert site.root.write("sys/wrapping/lookup", {"token": agent.read("secret-id").strip()})
    assert "holds a login credential" in mistaken["login"]
    agent.start()
    run = agent.check("-check=live")
    rows = rows_of(agent, run.stdout)
    assert (run.returncode, rows["out"], rows["kv.json"]) == (0, "identical", "identical") and "state_dir" in rows["login"]
    agent.stop()
    assert check(agent, 0) == rows
    assert [request for request in site.requests() if request.startswith("update auth/")] == ["update auth/TAG/login"]


def test_beside_the_reference_agent_which_has_deleted_the_secret_id(site):
    reference = site.agent(template("out", KV), program=site.server.program, mode="agent")
    reference.edit("auto_auth {", 'auto_auth {\n sink "file" { config = { path = "@/sink" } }').start()
    reference.wait_file("out")
    token = reference.wait_file("sink")[0]
    agent = site.agent("", mode="agent")
    agent.dir, agent.config_file = reference.dir, reference.config_file
    plain = agent.check()
    assert plain.returncode == 0 and "deliver a new one" in plain.stdout
    rows = check(agent, 1, "-check-token-file=sink")
    assert "put a fresh secret-id there" in rows["login"] and rows["out"] == "identical"
    reference.write_credentials()
    assert "when the last token expires" in check(agent, 3, "-check-token-file=sink")["sink"]
    assert site.root.with_token(token).read("auth/token/lookup-self")
    assert site.requests().count("update auth/TAG/login") == 1
    assert "put a Vault token there" in check(agent, 1, "-check-token-file=none")["login"]


@pytest.mark.slow
@pytest.mark.parametrize("path", ["*", "kv/*"])
def test_it_ends_if_vault_hangs(scratch, path):
    """A wait for each of the ten secrets would outlast the time limit of Agent.check()."""
    with FakeVault(tls=False) as vault:
        vault.script(path, [{"half_open": True, "forever": True}])
        agent = Agent(scratch, vault.address).configure("".join(template(i, f'{{{{ secret "kv/{i}" }}}}') for i in range(10)))
        assert "no response within 15s" in check(agent, 1)["login"]


@pytest.mark.parametrize("variable", ["VAULT_ADDR", "BAO_ADDR"])
@pytest.mark.parametrize("mode", [None, "agent"])
def test_exported_address_of_another_vault_gets_no_request(site, variable, mode):
    agent = site.agent(template("out", "text"), mode=mode)
    with FakeVault(tls=False) as other:
        agent.env[variable] = other.address
        login = check(agent, 1)["login"]
        assert other.requests() == []
        assert f"{variable} names another Vault" in login and f"-address={other.address}" in login
    del agent.env[variable]
    assert check(agent, 3)["login"].startswith("ok")


@pytest.mark.parametrize("configured", ['address = "{0}"', 'address = ["http://127.0.0.1:1", "{0}/"]', ""])
def test_exported_address_is_used_unless_the_file_names_another(scratch, configured):
    with FakeVault(tls=False) as vault:
        agent = Agent(scratch, vault.address).configure(template("out", "text"))
        agent.edit(f'address = "{vault.address}"', configured.format(vault.address))
        agent.env["VAULT_ADDR"] = f"{vault.address}/"
        assert check(agent, 3)["login"].startswith("ok")


def test_token_of_a_running_agent_survives_a_check_through_its_proxy(site):
    address = f"127.0.0.1:{free_port()}"
    reference = site.agent(f'api_proxy {{ use_auto_auth_token = "force" }}\n'
                           f'listener "tcp" {{ address = "{address}" tls_disable = true }}',
                           program=site.server.program, mode="agent")
    reference.edit("auto_auth {", 'auto_auth {\n sink "file" { config = { path = "@/sink" } }').start()
    token = reference.wait_file("sink")[0]
    agent = site.agent(template("out", KV), mode="agent")
    login = check(agent, 3, f"-address=http://{address}")["login"]
    assert site.root.with_token(token).raw("GET", "auth/token/lookup-self")[0] == 200
    assert login.endswith(f"the check's token expires by itself; Vault's address is http://{address}")


def test_wrong_mount_path_does_not_make_the_request_for_capabilities_a_write(site):
    site.root.write(f"sys/mounts/{site.tag}/kv1", {"type": "kv"})
    token = site.root.write("auth/token/create", {"policies": [site.tag]})["auth"]["client_token"]
    agent = site.agent(template("put", '{{ secret "TAG/kv1/app" "p=new" }}'))
    agent.edit(f'"auth/{site.tag}"', f'"{site.tag}/kv1/auth/approle"')
    cases.write(agent.dir / "sink", token)
    row = check(agent, 0, "-check-token-file=sink")["put"]
    assert site.root.raw("GET", f"{site.tag}/kv1/sys/capabilities-self")[0] == 404
    assert "the namespace in mount_path" in row
    agent.write_config()
    assert "(permitted)" in check(agent, 0, "-check-token-file=sink")["put"]


def test_identical_row_says_nothing_about_its_command(site):
    agent = site.agent(template("out", KV, 'command = "true"'), mode="agent")
    cases.write(agent.dir / "out", VALUE)
    assert check(agent, 0)["out"] == "identical"


EXEC = 'env_template "%s" { contents = "x" }\nexec { command = ["true"] }'


@pytest.mark.parametrize(("text", "names"), [
    (template("out", KV, 'command = "true"'), {"VAULT_TOKEN", "CREDENTIALS_DIRECTORY"}),
    (EXEC % "P", {"VAULT_TOKEN", "CREDENTIALS_DIRECTORY"}),
    (EXEC % "VAULT_TOKEN", {"CREDENTIALS_DIRECTORY"}),
    (template("out", KV), set()),
], ids=["command", "exec", "overridden", "no-program"])
def test_variable_that_a_program_would_lose_differs_until_it_is_unset(site, text, names):
    agent = site.agent(text, mode="agent")
    cases.write(agent.dir / "out", VALUE)
    agent.env.update(VAULT_TOKEN=VALUE, CREDENTIALS_DIRECTORY=str(agent.dir), BAO_TOKEN="", VAULT_TOKEN_FILE="x",
                     NOTIFY_SOCKET=str(agent.dir / "notify"), MAINPID="1")
    assert set(check(agent, 3 if names else 0)) & set(agent.env) == names
    del agent.env["VAULT_TOKEN"], agent.env["CREDENTIALS_DIRECTORY"]
    check(agent, 0)


def test_socket_differs_until_its_mode_stays_the_same(site):
    agent = site.agent('secret "kv" { path = "TAG/kv/app"  allow { user = "@UID" } }\nlistener "unix" { address = "@/s" }',
                       mode="agent")
    assert "set socket_mode" in check(agent, 3)["listener s"]
    with socket.socket(socket.AF_UNIX) as old:
        old.bind(str(agent.dir / "s"))
    (agent.dir / "s").chmod(0o755)
    assert "from 0755 to 0660" in check(agent, 3)["listener s"]
    assert "listener s" not in check(agent.edit('/s" }', '/s"  socket_mode = "0600" }'), 0)


@pytest.mark.parametrize("first", ["refuses", pytest.param("hangs", marks=pytest.mark.slow)])
def test_second_address_gets_the_only_login(site, first):
    with socket.socket() as down:
        down.bind(("127.0.0.1", 0))
        if first == "hangs":
            down.listen()
        agent = site.agent(template("out", KV))
        cases.write(agent.dir / "out", VALUE)
        agent.env["VAULT_CLIENT_TIMEOUT"] = "60s"
        agent.edit(site.server.address, f"https://127.0.0.1:{down.getsockname()[1]},{site.server.address}")
        assert check(agent, 0)["out"] == "identical"
    assert site.requests().count("update auth/TAG/login") == 1


@pytest.mark.slow
def test_it_fails_if_every_address_is_down(scratch):
    agent = Agent(scratch, f"http://127.0.0.1:{free_port()},http://127.0.0.1:{free_port()}").configure(template("out", KV))
    assert check(agent, 1)["login"].startswith("fails: no address is available")


def test_lockout_is_named_as_a_cause(site):
    agent = site.agent(template("out", KV))
    cases.write(agent.dir / "secret-id", "spent")
    assert "lockout" not in check(agent, 1)["login"]
    for _ in range(5):
        site.root.with_token("").raw("POST", f"auth/{site.tag}/login", {"role_id": site.tag, "secret_id": "spent"})
    assert "during a lockout" in check(agent, 1)["login"]


def test_query_in_a_path_fails_as_in_the_agent(site):
    site.root.write(f"sys/mounts/{site.tag}/totp", {"type": "totp"})
    site.root.write(f"{site.tag}/totp/keys/app", {"generate": True, "issuer": "a", "account_name": "a"})
    agent = site.agent(template("out", '{{ (secret "TAG/totp/code/app?ttl=10m").Data.code }}'), mode="agent")
    assert "remove it" in check(agent, 1)["out"]
    agent.start(ready=False).wait_log("(404)")
    assert not agent.read("out")
    agent.stop()
    agent.write_credentials()
    assert "(permitted)" in check(agent.edit("?ttl=10m", ""), 0)["out"]


def test_unknown_owner_of_a_certificates_key_fails(site):
    agent = site.agent(template("pem", CERTIFICATE.replace('"" ""', '"no-such-user" ""')))
    assert check(agent, 1)["key"].startswith('fails: unknown user "no-such-user"')
    assert check(agent.edit("no-such-user", str(os.geteuid())), 0)["key"].startswith("not rendered")


def test_sinks_without_a_reader_get_no_row(site):
    agent = site.agent(template("out", KV), mode="agent")
    cases.write(agent.dir / "out", VALUE)
    for path in ("/dev/null", "@/secret-id"):
        agent.edit("auto_auth {", f'auto_auth {{\n sink "file" {{ config = {{ path = "{path}" }} }}')
    assert set(check(agent, 0)) == {"login", "out"}


@pytest.mark.parametrize("block", ["pki_external_ca", "tpm_cert", "PKI_External_CA"])
def test_certificate_that_only_vault_agent_renews_fails_the_check(site, block):
    text, advice = template("same", KV) + f'{block} "shop" {{ role = "shop" }}', "nothing renews its certificate"
    refused = site.agent(text).check()
    assert refused.returncode == 1 and advice in refused.stdout
    agent = site.agent(text, mode="agent")
    cases.write(agent.dir / "same", VALUE)
    rows = check(agent, 1)
    assert advice in rows["configuration"] and sum(row.startswith("identical") for row in rows.values()) == 1
    assert "configuration" not in check(agent.edit(block, "harmless"), 0)
    assert advice in agent.edit("harmless", block).start().log()
    assert agent.stop() == 0
