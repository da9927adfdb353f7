"""Each file that a user writes, as editors and shells save it: it gives the plain file's result, or an error that names the cause.

The tests of their own subjects cover the GCP key, the AWS profile, a keystore's password and notesd's ca_cert.
"""

import json
import shutil

import pytest
from daemons import Agent
from vault import FakeVault

SOURCE = '{{ (secret "kv/notes/dbinfo").Data.database }} caf\u00e9'
RENDERED = "notes caf\u00e9".encode()
FILES = ["agent.hcl", "agent.json", "source", "role-id", "secret-id", "token", "jwt", "ca.pem", "client.pem", "client.key"]
PEM_FILES = FILES[-3:]
METHODS = {"token": ("token_file", {"token_file_path": "@/token"}), "jwt": ("jwt", {"path": "@/jwt", "role": "app"})}
APPROLE = "approle", {"role_id_file_path": "@/role-id", "secret_id_file_path": "@/secret-id"}


@pytest.fixture(scope="module")
def vault():
    with FakeVault(want_client_cert=True) as fake:
        fake.client_pair = fake.authority.make("client")
        yield fake


def as_hcl(settings):
    values = {key: f"{{\n{as_hcl(value)}}}" if isinstance(value, dict) else json.dumps(value) for key, value in settings.items()}
    return "".join(f"# The next setting.\n{key} = {value}\n" for key, value in values.items())


@pytest.fixture
def agent(scratch, vault, name):
    """Its configuration uses the file with that name."""
    agent = Agent(scratch, vault.address)
    for source, copy in zip((vault.ca_cert, *vault.client_pair), PEM_FILES, strict=True):
        shutil.copy(source, agent.dir / copy)
    token = vault.model.add_token()
    texts = {"source": SOURCE, "role-id": "role\n", "secret-id": "secret\n", "token": f"{token}\n", "jwt": "a.b.c\n"}
    for file, text in texts.items():
        (agent.dir / file).write_text(text, encoding="utf-8")
        (agent.dir / file).chmod(0o600)
    method, keys = METHODS.get(name, APPROLE)
    settings = {"vault": {"address": vault.address, "ca_cert": "@/ca.pem",
                          "client_cert": "@/client.pem", "client_key": "@/client.key"},
                "auto_auth": {"method": {"type": method, "exit_on_err": True, "config": keys}},
                "state_dir": "@/state", "template": {"source": "@/source", "destination": "@/out"}}
    is_json = name == "agent.json"
    agent.config_file = agent.dir / ("agent.json" if is_json else "agent.hcl")
    agent.config_file.write_text((json.dumps(settings, indent=2) if is_json else as_hcl(settings)).replace("@/", f"{agent.dir}/"))
    yield agent
    agent.stop()


def save(path, encoding, line_end="\n", prefix=""):
    path.write_bytes((prefix + path.read_text(encoding="utf-8")).replace("\n", line_end).encode(encoding))


def rendered(agent):
    assert agent.run("-exit-after-auth") == 0, agent.log()
    return (agent.dir / "out").read_bytes()


@pytest.mark.parametrize("encoding, line_end", [("utf-8-sig", "\n"), ("utf-8", "\r\n"), ("utf-8-sig", "\r\n")])
@pytest.mark.parametrize("name", FILES)
def test_byte_order_mark_and_crlf_change_nothing(agent, vault, name, encoding, line_end):
    save(agent.dir / name, encoding, line_end)
    if name == "jwt":  # The fake Vault accepts only AppRole.
        before = len(vault.requests("auth/jwt/login"))
        vault.script("auth/jwt/login", [{"status": 400, "body": {"errors": ["unknown role"]}}])
        assert agent.run("-exit-after-auth") != 0
        assert json.loads(vault.requests("auth/jwt/login")[before].body)["jwt"] == "a.b.c"
    else:
        assert rendered(agent) == RENDERED


@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-16-be", "utf-32", "latin-1"])
@pytest.mark.parametrize("name", FILES)
def test_other_encodings_are_refused_by_name(agent, name, encoding):
    save(agent.dir / name, encoding, prefix="# caf\u00e9\n")
    if name in PEM_FILES and encoding == "latin-1":  # PEM allows any text around its blocks.
        assert rendered(agent) == RENDERED
        return
    assert agent.run("-exit-after-auth") != 0 and not (agent.dir / "out").exists()
    assert any(f"/{name}" in line and "is not UTF-8 text" in line for line in agent.log().splitlines()), agent.log()


@pytest.mark.parametrize("name", ["agent.hcl"])
def test_cr_only_line_ends_do_not_hide_settings_in_a_comment(agent, name):
    save(agent.dir / name, "utf-8", "\r")
    assert agent.run("-exit-after-auth") == 1 and "agent.hcl:1: a CR-only line end" in agent.log()
    save(agent.dir / name, "utf-8")
    assert rendered(agent) == RENDERED


@pytest.mark.parametrize("name", ["source"])
def test_template_keeps_its_line_ends_and_can_print_any_byte(agent, name):
    (agent.dir / name).write_bytes(b'{{ "\\ufeff" }}a\r\n{{ "\\xe9" }}\r')
    assert rendered(agent) == b"\xef\xbb\xbfa\r\n\xe9\r"


@pytest.mark.parametrize("encoding", ["utf-8-sig", "latin-1", "utf-16"])
@pytest.mark.parametrize("name", ["source"])
def test_compatibility_mode_copies_the_bytes_of_a_template_that_it_can_render(agent, name, encoding):
    agent.words = ["agent"]
    save(agent.dir / name, encoding)
    if encoding == "utf-16":
        assert agent.run("-exit-after-auth") == 2 and "is not UTF-8 text" in agent.log()
    else:
        assert rendered(agent) == RENDERED.decode().encode(encoding)


@pytest.mark.parametrize("name", ["ca.pem"])
def test_ca_directory_warns_only_of_a_file_that_is_named_like_a_certificate(agent, name):
    directory = agent.dir / "cas"
    directory.mkdir()
    for copy in ("good.pem", "wide.pem"):
        shutil.copy(agent.dir / name, directory / copy)
    save(directory / "wide.pem", "utf-16")
    (directory / "cacerts").write_bytes(b"\xfe\xed\xfe\xed\0")
    result = agent.edit(f'ca_cert = "{agent.dir}/ca.pem"', 'ca_path = "@/cas"').check()
    assert result.returncode == 0 and "wide.pem: is not UTF-8 text" in result.stdout, result.stdout


@pytest.mark.parametrize("name", ["secret-id"])
def test_credential_file_may_be_named_without_a_directory(agent, name):
    done = agent.edit(f"{agent.dir}/{name}", name).command("-config", agent.config_file, "-exit-after-auth")
    assert done.returncode == 0 and (agent.dir / "out").read_bytes() == RENDERED, done.stdout


@pytest.mark.parametrize("variable", ["VAULT_ADDR", "VAULT_CACERT", "VAULT_NAMESPACE", "BAO_TLS_SERVER_NAME"])
@pytest.mark.parametrize("name", ["agent.hcl"])
def test_variable_from_an_environment_file_with_crlf_is_refused_by_name(agent, name, variable):
    """A shell's `.` keeps the carriage return."""
    done = agent.check(env={variable: "value\r"})
    assert done.returncode == 1 and f"{variable} ends in a carriage return" in done.stdout, done.stdout
