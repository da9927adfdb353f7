"""The aws login. Everything here runs in a network namespace of its own, and every AWS endpoint is set to loopback.

OpenBao has no aws method, so the fake Vault forwards the signed request unless the tests run on HashiCorp Vault.
"""

import base64
import contextlib
import json
import signal
import ssl
import threading

import pytest

from daemons import Agent
from live_check import count_revocations, run_check
import servers

import aws as fake_aws
import programs
import vault as fake_vault

pytestmark = [pytest.mark.root, pytest.mark.vault, pytest.mark.xdist_group("aws")]

SERVER_ID = "vault.example.org  eu"
SOURCES = ("configuration", "environment", "profile", "web", "container", "instance")
TOKEN_PATH = "/latest/api/token"


class RealVault:
    def __init__(self, scratch):
        self.server = servers.OpenBao(scratch, "aws-vault")
        self.address, self.ca_file = self.server.address, self.server.ca_file

    def start(self, sts_url):
        # The server's own AWS SDK must not look for a metadata service either.
        process = servers.Process
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(servers, "Process", lambda name, command, log, env: process(name, command, log, {
                **env, "AWS_EC2_METADATA_DISABLED": "true", "AWS_EC2_METADATA_SERVICE_ENDPOINT": sts_url}))
            self.server.start()
        self.api = self.server.vault()
        self.api.write("sys/auth/aws", {"type": "aws"})
        self.api.write("sys/mounts/kv", {"type": "kv"})
        self.api.write("kv/app", {"password": "hunter2"})
        self.api.write("sys/policies/acl/app", {"policy": 'path "kv/app" { capabilities = ["read"] }'})
        self.use(sts_url)
        for role in ("app", "other"):
            self.api.write(f"auth/aws/role/{role}", {
                "auth_type": "iam", "resolve_aws_unique_ids": False, "token_policies": ["app"], "token_ttl": "1h",
                "bound_iam_principal_arn": [f"arn:aws:iam::{fake_aws.ACCOUNT}:role/{name}" for name in SOURCES]})

    def use(self, sts_url, aws=None):
        self.api.write("auth/aws/config/client", {"sts_endpoint": sts_url, "sts_region": "us-east-1", "iam_endpoint": sts_url,
                                                  "endpoint": sts_url, "iam_server_id_header_value": SERVER_ID})

    def stop(self):
        self.server.stop()


class ForwardingVault:
    def __init__(self):
        self.server = fake_vault.FakeVault(tls=False)
        self.address, self.ca_file, self.stop = self.server.address, "", self.server.close
        self.server.model.kv["kv/app"] = {"password": "hunter2"}
        self.server.model._login = self.login

    def use(self, sts_url, aws):
        self.aws = aws

    def login(self, body):
        url, headers, form = (base64.b64decode(body[f"iam_request_{part}"]).decode() for part in ("url", "headers", "body"))
        headers = {name.lower(): values[0] for name, values in json.loads(headers).items()}
        if headers.get("x-vault-aws-iam-server-id") != SERVER_ID:
            raise fake_vault.Refusal(400, "error validating X-Vault-AWS-IAM-Server-ID header")
        status, text = self.aws.respond(body["iam_http_request_method"], "/", {**headers, "host": url.split("/")[2]}, form)
        if status != 200:
            raise fake_vault.Refusal(400, f"error making upstream request: received error code {status} from STS: {text}")
        model = self.server.model
        return model._shape(auth=model._auth(model.add_token()))


@pytest.fixture(scope="module")
def network():
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(fake_aws.private_network())
        except PermissionError:
            pytest.skip("needs a network namespace of its own")
        yield


@pytest.fixture(scope="module")
def vault(network, scratch):
    server = RealVault(scratch) if programs.is_vault() else ForwardingVault()
    try:
        if programs.is_vault():
            server.start(f"http://127.0.0.1:{servers.free_port()}")
        yield server
    finally:
        server.stop()


@pytest.fixture
def aws(vault):
    aws = fake_aws.FakeAws()
    vault.use(aws.url, aws)
    yield aws
    aws.close()


class AwsAgent(Agent):
    def __init__(self, scratch, vault, aws):
        super().__init__(scratch, vault.address, vault.ca_file)
        self.aws = aws
        self.env = {"HOME": str(self.dir), "AWS_EC2_METADATA_SERVICE_ENDPOINT": aws.url, "AWS_ENDPOINT_URL_STS": aws.url + "/sts"}
        self.keys = {"type": "iam", "role": "app", "header_value": SERVER_ID}
        self.method = "exit_on_err = true"

    def write_config(self):
        keys = "\n".join(f'{key} = "{value}"' for key, value in self.keys.items())
        self.config_file.write_text(f"""
            vault {{\n{self.vault_keys}\n}}
            auto_auth {{ method "aws" {{\n{self.method}\nconfig = {{\n{keys}\n}} }} }}
            state_dir = "{self.state}"
            log_level = "debug"
            on_hup = "reload"
            listener "unix" {{ address = "{self.dir}/agent.sock" }}
            template {{
              contents = "{{{{ with secret \\"kv/app\\" }}}}{{{{ .Data.password }}}}{{{{ end }}}}"
              destination = "{self.dir}/out"
            }}
        """)

    def launch(self, *flags, env=None):
        fake_aws.require_isolation()
        assert "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI" not in self.env
        assert all(self.env[name].startswith(("http://127.0.0.1:", "https://127.0.0.1:"))
                   for name in ("AWS_EC2_METADATA_SERVICE_ENDPOINT", "AWS_ENDPOINT_URL_STS"))
        self.write_config()
        return super().launch(*flags, env=self.env)

    def provide(self, *sources):
        if "configuration" in sources:
            keys = self.aws.issue("configuration")
            self.keys.update(access_key=keys.id, secret_key=keys.secret, session_token=keys.token)
        if "environment" in sources:
            keys = self.aws.issue("environment")
            self.env.update(AWS_ACCESS_KEY_ID=keys.id, AWS_SECRET_ACCESS_KEY=keys.secret, AWS_SESSION_TOKEN=keys.token)
        if "profile" in sources:
            self.write_profile(".aws/credentials", "default")
        if "web" in sources:
            (self.dir / "web-token").write_text(self.aws.web_token + "\n")
            self.env.update(AWS_WEB_IDENTITY_TOKEN_FILE=f"{self.dir}/web-token",
                            AWS_ROLE_ARN=f"arn:aws:iam::{fake_aws.ACCOUNT}:role/web")
        if "container" in sources:
            self.env.update(AWS_CONTAINER_CREDENTIALS_FULL_URI=self.aws.url + "/task?id=1",
                            AWS_CONTAINER_AUTHORIZATION_TOKEN=self.aws.container_token)
        return self

    def write_profile(self, file, name, temporary=False):
        keys = self.aws.issue("profile", temporary)
        (self.dir / file).parent.mkdir(exist_ok=True)
        (self.dir / file).write_text(f"[first]\naws_access_key_id = a\naws_secret_access_key = b\n\n"
                                     f"[{name}]\naws_access_key_id = {keys.id}\naws_secret_access_key = {keys.secret}\n"
                                     + (f"aws_session_token = {keys.token}\n" if temporary else ""))

    def logs_in_as(self):
        assert self.run("-exit-after-auth") == 0, self.log()
        assert self.read("out") == "hunter2"
        return self.aws.callers[-1].principal

    def keeps_token(self):
        self.logs_in_as()
        return "logged in to Vault" not in self.log()

    def failure(self):
        assert self.run("-exit-after-auth") == 1, self.log()
        assert not self.read("out")
        return self.log()


@pytest.fixture
def agent(scratch, vault, aws):
    agent = AwsAgent(scratch, vault, aws)
    yield agent
    was_running = agent.process.running()
    assert agent.stop() == 0 or not was_running
    written = agent.log() + "".join(path.read_text() for path in agent.state.rglob("*") if path.is_file())
    assert [secret for secret in aws.all_secrets() if secret[:20] in written] == []


@pytest.mark.parametrize("first", SOURCES)
def test_first_available_source_is_used(agent, aws, first):
    assert agent.provide(*SOURCES[SOURCES.index(first):]).logs_in_as() == first
    fetched = [path for path in aws.paths if path != "/"]
    assert fetched == {"web": ["/sts"], "container": ["/task?id=1"], "instance": [
        TOKEN_PATH, fake_aws.ROLES, fake_aws.ROLES + fake_aws.INSTANCE_ROLE]}.get(first, [])


@pytest.mark.parametrize(("configured", "region", "host"), [
    (None, "us-east-1", "sts.amazonaws.com"),
    ("eu-west-1", "eu-west-1", "sts.eu-west-1.amazonaws.com"),
    ("", "cn-north-1", "sts.cn-north-1.amazonaws.com.cn"),
])
def test_region_selects_the_signed_endpoint(agent, aws, configured, region, host):
    aws.region, agent.env["AWS_REGION"] = region, "cn-north-1"
    if configured is not None:
        agent.keys["region"] = configured
    agent.logs_in_as()
    assert aws.callers[0].host == host
    assert {"x-vault-aws-iam-server-id", "x-amz-security-token"} <= set(aws.callers[0].signed_headers)


def test_variables_select_the_file_and_the_profile(agent):
    agent.write_profile("elsewhere", "team a")
    agent.env.update(AWS_SHARED_CREDENTIALS_FILE=f"{agent.dir}/elsewhere", AWS_PROFILE="team a")
    assert agent.logs_in_as() == "profile"


def test_container_token_file_takes_precedence(agent, aws):
    (agent.dir / "pod-token").write_text(aws.container_token + "\n")
    agent.provide("container").env.update(AWS_CONTAINER_AUTHORIZATION_TOKEN="outdated",
                                          AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=f"{agent.dir}/pod-token")
    assert agent.logs_in_as() == "container"


def test_sts_certificate_is_verified(agent, aws, tmp_path):
    authority = fake_vault.Authority(str(tmp_path))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*authority.make("sts"))
    with contextlib.closing(fake_aws.FakeAws(tls)) as sts:
        sts.keys, sts.web_token = aws.keys, aws.web_token
        agent.provide("web").env.update(AWS_ENDPOINT_URL_STS=sts.url + "/sts", AWS_EC2_METADATA_DISABLED="true")
        assert "certificate" in agent.failure().partition("web identity: ")[2] and sts.paths == []
        agent.env["AWS_CA_BUNDLE"] = authority.ca_cert
        assert agent.logs_in_as() == "web"


def test_error_names_every_source(agent, aws):
    agent.env["AWS_EC2_METADATA_DISABLED"] = "TRUE"
    assert ("no AWS credentials were found (environment: AWS_ACCESS_KEY_ID is not set; "
            f"shared credentials file: {agent.dir}/.aws/credentials: No such file or directory; "
            "web identity: AWS_WEB_IDENTITY_TOKEN_FILE is not set; "
            "container endpoint: AWS_CONTAINER_CREDENTIALS_RELATIVE_URI and _FULL_URI are not set; "
            "instance metadata: AWS_EC2_METADATA_DISABLED is true)") in agent.failure()
    assert aws.paths == []


def test_web_identity_does_not_fall_back_to_the_instance_role(agent, aws):
    agent.provide("web").method = ""
    aws.issue("unused").token, aws.web_token = aws.web_token, "another-token-of-the-issuer"
    agent.launch().wait_log("InvalidIdentityToken: Cannot verify")
    agent.provide("web").wait_log("ready: ")
    assert {caller.principal for caller in aws.callers} == {"web"} and TOKEN_PATH not in aws.paths


@pytest.mark.slow
@pytest.mark.parametrize(("variable", "reason"), [
    ("AWS_ACCESS_KEY_ID", "environment: AWS_SECRET_ACCESS_KEY is not set"),
    ("AWS_PROFILE", "/.aws/credentials: No such file"),
    ("AWS_SHARED_CREDENTIALS_FILE", "shared credentials file: missing: No such file"),
    ("AWS_WEB_IDENTITY_TOKEN_FILE", "web identity: AWS_ROLE_ARN is not set"),
])
def test_incomplete_source_ends_the_search(agent, aws, variable, reason):
    agent.env[variable] = "missing"
    assert reason in agent.failure() and aws.paths == []


@pytest.mark.slow
@pytest.mark.parametrize("file", ["", "/dev/null"])
def test_file_without_credentials_is_not_a_source(agent, file):
    (agent.dir / ".aws").mkdir()
    (agent.dir / ".aws/credentials").write_text("[default]\nregion = eu-west-1\n")
    agent.env["AWS_SHARED_CREDENTIALS_FILE"] = file
    assert agent.logs_in_as() == "instance"


REGION = "region = eu-west-1\n"


def select_profile(agent, name, credentials, config):
    (agent.dir / ".aws").mkdir(exist_ok=True)
    for file, text in (("credentials", credentials), ("config", config)):
        if text is not None:
            (agent.dir / ".aws" / file).write_text(text)
    agent.env["AWS_PROFILE"] = name


@pytest.mark.parametrize(("name", "credentials", "config"), [
    ("default", None, None),
    ("default", None, f"[default]\n{REGION}[profile other]\nrole_arn = a\n"),
    ("team", None, f"[default]\nrole_arn = a\n[profile team]\n{REGION}"),
    ("team", f"[team]\n{REGION}", None),
])
def test_selected_profile_without_a_source_is_skipped(agent, name, credentials, config):
    select_profile(agent, name, credentials, config)
    assert agent.logs_in_as() == "instance"


@pytest.mark.slow
@pytest.mark.parametrize(("name", "credentials", "config", "reason"), [
    ("taem", "[team]\n", "[profile team]\n", "the config file has no profile [taem]; correct or unset AWS_PROFILE"),
    ("default", None, "[default]\nrole_arn = a\n", "/.aws/config: profile [default] uses role_arn"),
    ("default", None, "[profile default]\nsso_session = a\n", "uses sso_session"),
    ("team a", "[team a]\n", '[profile  "team a"]\ncredential_process = a\n', "uses credential_process"),
    ("team", "[team]\nrole_arn = a\n", "[profile team]\n", "/.aws/credentials: profile [team] uses role_arn"),
    ("team", None, "[profile team]\naws_access_key_id = a\naws_secret_access_key = b\n", "has keys, but"),
    ("team", "[team]\n", "[profile team\nrole_arn = a\n", "/.aws/config: line 1 is neither"),
])
def test_selected_profile_with_another_identity_never_becomes_the_node(agent, aws, name, credentials, config, reason):
    select_profile(agent, name, credentials, config)
    assert reason in agent.failure() and aws.paths == []
    agent.write_profile(".aws/credentials", name)
    assert agent.logs_in_as() == "profile"


@pytest.mark.slow
def test_named_file_that_is_still_empty_never_becomes_the_node(agent, aws):
    select_profile(agent, "default", None, f"[default]\n{REGION}")
    (agent.dir / "keys").write_text("")
    agent.env["AWS_SHARED_CREDENTIALS_FILE"] = f"{agent.dir}/keys"
    assert "/keys" in agent.failure() and aws.paths == []


@pytest.mark.slow
def test_config_file_is_found_by_its_variable(agent, aws):
    agent.env.update(AWS_PROFILE="default", AWS_CONFIG_FILE=f"{agent.dir}/elsewhere")
    assert "/elsewhere: No such file" in agent.failure() and aws.paths == []
    (agent.dir / "elsewhere").write_text(f"[default]\n{REGION}")
    assert agent.provide("web").logs_in_as() == "web"


@pytest.mark.slow
def test_unreadable_default_file_ends_the_search(agent, aws):
    (agent.dir / ".aws").mkdir()
    (agent.dir / ".aws/credentials").write_text("\n" * (2 << 20))  # No file mode would keep root from reading it.
    assert "/.aws/credentials: is larger than 1 MiB" in agent.failure() and aws.paths == []
    agent.write_profile(".aws/credentials", "default")
    assert agent.logs_in_as() == "profile"


def test_container_does_not_fall_back_to_the_instance_role(agent, aws):
    agent.provide("container").env["AWS_CONTAINER_AUTHORIZATION_TOKEN"] = "wrong"
    assert f"container endpoint: {aws.url} responded with status 401)" in agent.failure()
    assert aws.paths == ["/task?id=1"]


DOCUMENT = fake_aws.ROLES + fake_aws.INSTANCE_ROLE


@pytest.mark.parametrize(("path", "response", "reason"), [
    (TOKEN_PATH, (403, ""), "responded with status 403"),
    (TOKEN_PATH, (200, ""), "is empty or contains a control character"),
    (fake_aws.ROLES, (404, ""), "the instance has no IAM role"),
    (DOCUMENT, (200, "<html>"), "is not JSON"),
    (DOCUMENT, (200, '{"Code": "AssumeRoleUnauthorizedAccess"}'), "reports AssumeRoleUnauthorizedAccess"),
    (DOCUMENT, (200, '{"AccessKeyId": "a", "SecretAccessKey": 1}'), "the secret access key is missing"),
    (DOCUMENT, (200, r'{"AccessKeyId": "a", "SecretAccessKey": "b", "Token": "c\nd"}'), "an unprintable character"),
])
def test_unusable_metadata_response_is_explained(agent, aws, path, response, reason):
    aws.overrides[path] = response
    assert reason in agent.failure().partition("instance metadata: ")[2]
    assert aws.paths[-1] == path


def test_wrong_signature_is_refused_and_the_quoted_token_is_not_logged(agent):
    agent.provide("environment").env["AWS_SECRET_ACCESS_KEY"] = "wrong"
    assert "SignatureDoesNotMatch</Code> <Message>Expected <hidden>" in agent.failure()


def test_wrong_header_value_is_refused(agent):
    agent.keys["header_value"] = "staging"
    assert "X-Vault-AWS-IAM-Server-ID" in agent.failure()


@pytest.mark.parametrize("source", ["container", "instance"])
def test_metadata_requests_ignore_proxies(agent, source):
    with contextlib.closing(fake_aws.FakeAws()) as proxy:
        for name in ("http_proxy", "https_proxy", "all_proxy"):
            agent.env[name] = agent.env[name.upper()] = proxy.url
        assert agent.provide(source).logs_in_as() == source
        assert proxy.paths == []


def test_check_contacts_nothing(agent, aws):
    assert agent.provide("web", "container").run("-check") == 0, agent.log()
    assert aws.paths == []


@pytest.mark.ci("the metadata request times out after 5 s")
def test_agent_responds_and_stops_while_the_metadata_service_hangs(agent, aws):
    aws.overrides[TOKEN_PATH] = threading.Event()
    agent.launch().process.wait_for("the token request", lambda: aws.paths)
    assert agent.ask("GET", "status").json()["token"] == {
        "method": "aws", "valid": False, "replaced": 0, "login_refusals": 0, "error": ""}
    assert agent.stop() == 0


def test_login_is_retried_and_each_login_fetches_new_credentials(agent, aws):
    agent.method = ""
    aws.overrides[fake_aws.ROLES] = (404, "")
    agent.launch().wait_log("the instance has no IAM role")
    del aws.overrides[fake_aws.ROLES]
    agent.wait_log("ready: ")

    aws.keys.clear()
    agent.keys["role"] = "other"
    agent.write_config()
    agent.process.send(signal.SIGHUP)
    agent.process.wait_for("the second login", lambda: agent.log().count("logged in to Vault (aws)") == 2)

    assert agent.stop() == 0
    aws.paths.clear()
    agent.start()
    assert "using the saved Vault token" in agent.log() and aws.paths == []


def test_saved_token_is_not_used_by_another_principal(agent):
    for source in reversed(SOURCES):
        assert agent.provide(source).logs_in_as() == source
        agent.logs_in_as()
        assert "logged in to Vault" not in agent.log()


@pytest.mark.parametrize("source", ["profile", "web", "container"])
def test_saved_token_is_not_used_with_other_credentials_of_the_same_source(agent, aws, source):
    agent.provide(source).logs_in_as()
    aws.web_token, aws.container_token = aws.web_token + "2", aws.container_token + "2"
    agent.provide(source).logs_in_as()
    assert "logged in to Vault" in agent.log() and "using the saved Vault token" not in agent.log()


@pytest.mark.slow
@pytest.mark.parametrize("source", ["container", "instance"])
def test_role_without_a_token_file_is_assumed(agent, aws, source):
    assert agent.provide(source).logs_in_as() == source
    (agent.dir / "out").unlink()
    agent.env["AWS_ROLE_ARN"] = f"arn:aws:iam::{fake_aws.ACCOUNT}:role/web"
    assert "AccessDenied" in agent.failure().partition("role in AWS_ROLE_ARN: ")[2]
    aws.may_assume.add(source)
    assert agent.logs_in_as() == "web"
    assert agent.provide("environment").logs_in_as() == "environment"


@pytest.mark.slow
@pytest.mark.parametrize("source", ["configuration", "environment"])
def test_refreshed_temporary_keys_keep_the_token(agent, source):
    assert [agent.provide(source).keeps_token() for _ in range(2)] == [False, True]


@pytest.mark.slow
def test_temporary_keys_are_identified_by_their_profile(agent):
    for profile, is_kept in (("a", False), ("a", True), ("b", False)):
        agent.write_profile(".aws/credentials", profile, temporary=True)
        agent.env["AWS_PROFILE"] = profile
        assert agent.keeps_token() == is_kept
    (agent.dir / ".aws/credentials").write_text("")  # A tool is rewriting the file.
    assert agent.keeps_token()
    (agent.dir / "out").unlink()
    agent.env["AWS_PROFILE"] = "c"
    assert "has no profile [c]" in agent.failure()


@pytest.mark.slow
def test_token_saved_under_the_id_of_temporary_keys_is_adopted(agent, aws):
    """0.5.0 saved every key's ID, as the agent still does for a key without a session token."""
    keys = aws.issue("environment", temporary=False)
    agent.env.update(AWS_ACCESS_KEY_ID=keys.id, AWS_SECRET_ACCESS_KEY=keys.secret)
    agent.logs_in_as()
    keys.token = agent.env["AWS_SESSION_TOKEN"] = aws.issue("unused").token
    assert agent.keeps_token()
    assert [agent.provide("environment").keeps_token() for _ in range(2)] == [False, True]


@pytest.mark.slow
@pytest.mark.parametrize("source", SOURCES)
def test_live_check_predicts_the_login(agent, vault, source):
    revocations = count_revocations(vault.server)
    agent.provide(source).keys["header_value"] = "another server"
    assert run_check(agent, 1)["login"].startswith("fails")
    assert agent.run("-exit-after-auth") == 1
    agent.keys["header_value"] = SERVER_ID
    assert run_check(agent, 3)["login"].startswith("ok")
    assert agent.logs_in_as() == source
    assert run_check(agent, 0)["out"] == "identical"
    assert count_revocations(vault.server) == revocations
