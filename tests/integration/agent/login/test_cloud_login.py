"""The gcp and azure logins. Everything here runs in a network namespace of its own, and every endpoint is set to loopback.

OpenBao has neither method, so the fake Vault verifies the JWT unless the tests run on HashiCorp Vault.
"""

import contextlib
import json
import shutil
import ssl
import threading
from pathlib import Path

import pytest

from daemons import Agent
from live_check import count_revocations, run_check
import servers

import aws as fake_aws
import cloud as fake
import programs
import vault as fake_vault

pytestmark = [pytest.mark.root, pytest.mark.vault, pytest.mark.xdist_group("cloud")]

KEY_SOURCES = ("configuration", "variable", "keyfile", "home", "application", "gcloud", "machine")
IDENTITIES = ("system", "client", "object", "workload")
IAM_VARIABLE = "CLOUDSDK_API_ENDPOINT_OVERRIDES_IAMCREDENTIALS"


def endpoints(cloud):
    return {"GCE_METADATA_HOST": cloud.metadata_host, IAM_VARIABLE: fake.API + "/",
            "AZURE_POD_IDENTITY_AUTHORITY_HOST": f"http://{cloud.metadata_host}", "AZURE_AUTHORITY_HOST": fake.API + "/"}


class RealVault:
    def __init__(self, scratch):
        self.server = servers.OpenBao(scratch, "cloud-vault")
        self.address, self.ca_file, self.stop = self.server.address, self.server.ca_file, self.server.stop

    def start(self, cloud):
        hosts, ca_file = Path(self.server.folder, "hosts"), Path(self.server.folder, "cloud-ca.pem")
        hosts.write_text(f"127.0.0.1 localhost {' '.join(fake.HOSTS)}\n")
        shutil.copy(cloud.ca_file, ca_file)
        for path in (hosts, ca_file):
            path.chmod(0o644)
        private_hosts = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', str(hosts)]
        process = servers.Process
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(servers, "Process", lambda name, command, log, env: process(name, private_hosts + command, log, {
                **env, **endpoints(cloud), "SSL_CERT_FILE": str(ca_file), "AWS_EC2_METADATA_DISABLED": "true"}))
            self.server.start()
        self.api = api = self.server.vault()
        api.write("sys/mounts/kv", {"type": "kv"})
        api.write("kv/app", {"password": "hunter2"})
        api.write("sys/policies/acl/app", {"policy": 'path "kv/app" { capabilities = ["read"] }'})
        for method in ("gcp", "azure"):
            api.write(f"sys/auth/{method}", {"type": method})
        # With credentials of their own, the plugins do not ask a metadata service for any.
        api.write("auth/gcp/config", {"credentials": cloud.customer.key_file("vault"),
                                      "custom_endpoint": dict.fromkeys(("api", "iam", "crm", "compute"), fake.API)})
        api.write("auth/azure/config", {"tenant_id": fake.TENANT, "resource": fake.RESOURCE, "client_id": "vault",
                                        "client_secret": cloud.client_secret})
        token = {"token_policies": ["app"], "token_ttl": "1h"}
        api.write("auth/gcp/role/gce", {"type": "gce", "bound_projects": ["project-1"], **token})
        api.write("auth/gcp/role/iam", {
            "type": "iam", "bound_service_accounts": [fake.email(name) for name in (*KEY_SOURCES, "shared")], **token})
        api.write("auth/azure/role/app", {"bound_service_principal_ids": IDENTITIES, **token})

    def last_login(self):
        """Return the name that Vault gave to the newest token, and the token's metadata."""
        entries = (json.loads(line) for line in reversed(Path(self.server.audit_log).read_text().splitlines()))
        auth = next(e["response"]["auth"] for e in entries if e["request"].get("path", "").endswith("/login") and "response" in e)
        return (auth["metadata"].get("service_account_email") or auth["display_name"].removeprefix("azure-")), auth["metadata"]


class VerifyingVault:
    def __init__(self):
        self.server = fake_vault.FakeVault(tls=False)
        self.address, self.ca_file, self.stop = self.server.address, "", self.server.close

    def start(self, cloud):
        self.cloud = cloud
        self.server.model.kv["kv/app"] = {"password": "hunter2"}
        self.server.model._login = self.login

    def login(self, body):
        role, model = body["role"], self.server.model
        claims = (self.cloud.customer if role == "iam" else self.cloud.provider).verify(body["jwt"])
        if not claims.get("aud", "").endswith(fake.RESOURCE if role == "app" else f"vault/{role}"):
            raise fake_vault.Refusal(400, "expected audience or signature is missing")
        if role == "gce" and "google" not in claims:
            raise fake_vault.Refusal(400, "expected JWT to have claims with GCE metadata")
        self.last = claims["sub"], body
        return model._shape(auth=model._auth(model.add_token()))

    def last_login(self):
        return self.last


@pytest.fixture(scope="module")
def cloud(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        try:
            stack.enter_context(fake_aws.private_network())
        except PermissionError:
            pytest.skip("needs a network namespace of its own")
        authority = fake_vault.Authority(str(tmp_path_factory.mktemp("cloud")))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(*authority.make("cloud", ",".join(["IP:127.0.0.1", *(f"DNS:{host}" for host in fake.HOSTS)])))
        cloud = stack.enter_context(contextlib.closing(fake.FakeCloud(tls)))
        cloud.ca_file = authority.ca_cert
        yield cloud


@pytest.fixture(scope="module")
def vault(cloud, scratch):
    server = RealVault(scratch) if programs.is_vault() else VerifyingVault()
    try:
        server.start(cloud)
        yield server
    finally:
        server.stop()


class CloudAgent(Agent):
    def __init__(self, scratch, vault, cloud):
        super().__init__(scratch, vault.address, vault.ca_file)
        self.vault, self.cloud = vault, cloud
        self.env = {"HOME": str(self.dir), "SSL_CERT_FILE": cloud.ca_file, **endpoints(cloud)}

    def gcp(self, kind, **keys):
        self.method, self.keys = "gcp", {"type": kind, "role": kind, **keys}
        return self

    def azure(self, **keys):
        self.method, self.keys = "azure", {"role": "app", "resource": fake.RESOURCE, **keys}
        return self

    def workload(self, token=None, **env):
        (self.dir / "federated").write_text((token or self.cloud.federated_token("pod")) + "\n")
        self.env.update({"AZURE_TENANT_ID": fake.TENANT, "AZURE_CLIENT_ID": "workload",
                         "AZURE_FEDERATED_TOKEN_FILE": f"{self.dir}/federated", **env})
        return self.azure(authenticate_from_environment=True)

    def provide_key(self, source, text=None):
        text = text or self.cloud.customer.key_file(source)
        file = {"home": ".gcp/credentials", "application": "key.json",
                "gcloud": ".config/gcloud/application_default_credentials.json"}.get(source)
        if file:
            (self.dir / file).parent.mkdir(parents=True, exist_ok=True)
            (self.dir / file).write_text(text)
        if source == "configuration":
            self.keys["credentials"] = text
        self.env.update({"variable": {"GOOGLE_CREDENTIALS": text}, "keyfile": {"GOOGLE_CLOUD_KEYFILE_JSON": text},
                         "application": {"GOOGLE_APPLICATION_CREDENTIALS": f"{self.dir}/key.json"}}.get(source, {}))
        return self

    def launch(self, *flags, env=None):
        fake_aws.require_isolation()
        assert all(self.env[name].split("//")[-1].startswith(("127.0.0.1:", "127.0.0.1/")) for name in endpoints(self.cloud))
        keys = "\n".join(f"{key} = {json.dumps(value)}" for key, value in self.keys.items())
        self.config_file.write_text(f"""
            vault {{\n{self.vault_keys}\n}}
            auto_auth {{ method "{self.method}" {{\nexit_on_err = true\nconfig = {{\n{keys}\n}} }} }}
            state_dir = "{self.state}"
            log_level = "debug"
            listener "unix" {{ address = "{self.dir}/agent.sock" }}
            template {{
              contents = "{{{{ with secret \\"kv/app\\" }}}}{{{{ .Data.password }}}}{{{{ end }}}}"
              destination = "{self.dir}/out"
            }}
        """)
        return super().launch(*flags, env=self.env)

    def logs_in_as(self):
        """Return the account or identity that Vault saw, or None if the saved token was used."""
        assert self.run("-exit-after-auth") == 0, self.log()
        assert self.read("out") == "hunter2"
        self.assert_nothing_leaked()
        return self.vault.last_login()[0].partition("@")[0] if "logged in to Vault" in self.log() else None

    def failure(self):
        assert self.run("-exit-after-auth") != 0, self.log()
        assert not self.read("out")
        self.assert_nothing_leaked()
        return self.log()

    def assert_nothing_leaked(self):
        written = self.log() + "".join(path.read_text() for path in self.state.rglob("*") if path.is_file())
        assert [secret for secret in self.cloud.secrets if secret[:20] in written or secret[-20:] in written] == []


@pytest.fixture
def agent(scratch, vault, cloud):
    cloud.reset()
    agent = CloudAgent(scratch, vault, cloud)
    yield agent
    agent.stop()
    cloud.reset()


@pytest.mark.quick
def test_gce_instance_logs_in(agent):
    assert agent.gcp("gce").logs_in_as() == "machine"


def test_iam_uses_the_first_key_and_never_another_principals_token(agent, cloud):
    agent.gcp("iam")
    for source in reversed(KEY_SOURCES):
        assert agent.provide_key(source).logs_in_as() == source
        cloud.reset()
        assert agent.logs_in_as() is None and cloud.paths == []


def test_iam_signs_for_the_configured_account(agent):
    assert agent.gcp("iam", service_account="default").logs_in_as() == "machine"
    assert agent.gcp("iam", service_account=fake.email("shared"), jwt_exp="5").logs_in_as() == "shared"
    assert agent.provide_key("variable").logs_in_as() == "shared"


@pytest.mark.skipif(not programs.is_vault(), reason="only Vault's plugin limits the lifetime")
def test_jwt_exp_is_in_minutes(agent):
    assert "expire within 900 seconds" in agent.gcp("iam", jwt_exp=16).failure()


def test_google_refusals_are_explained_without_the_credential(agent):
    assert "Google's metadata server: http://127.0.0.1" in agent.gcp("gce", service_account=fake.email("other")).failure()
    assert "403: Permission 'iam.serviceAccounts.signJwt' denied" in agent.gcp("iam", service_account=fake.email("other")).failure()
    assert "400: Invalid JWT Signature" in agent.gcp("iam").provide_key("application", agent.cloud.provider.key_file("home")).failure()


@pytest.mark.parametrize(("fields", "reason"), [
    ({"type": "authorized_user"}, "key.json: is not of type service_account"),
    ({"type": "external_account"}, "key.json: is of type external_account"),
    ({"client_email": None}, "key.json: has no client_email"),
    ({"private_key": "-----BEGIN PRIVATE KEY-----\\n"}, "key.json: has no private_key"),
    ({"token_uri": "http://127.0.0.1:1/token"}, "the token_uri of the service account key must use https"),
])
def test_unusable_key_does_not_fall_back_to_the_machine(agent, cloud, fields, reason):
    assert reason in agent.gcp("iam").provide_key("application", cloud.customer.key_file("application", **fields)).failure()
    assert cloud.paths == []


def test_key_file_may_have_a_byte_order_mark_and_crlf_but_not_be_utf_16(agent):
    file = agent.gcp("iam").provide_key("application").dir / "key.json"
    text = json.dumps(json.loads(file.read_text()), indent=2)
    file.write_text(text, encoding="utf-16")
    assert "key.json: is not UTF-8 text" in agent.failure()
    file.write_text(text, encoding="utf-8-sig", newline="\r\n")
    assert agent.logs_in_as() == "application"


def test_key_and_file_name_in_each_others_variable_are_explained(agent, cloud):
    agent.gcp("iam").env["GOOGLE_APPLICATION_CREDENTIALS"] = cloud.customer.key_file("application")
    assert "GOOGLE_APPLICATION_CREDENTIALS is not a file name" in agent.failure()
    assert "to name a file, set GOOGLE_APPLICATION_CREDENTIALS" in agent.provide_key("variable", "/etc/key.json").failure()


@pytest.mark.quick
def test_managed_identity_logs_in_with_the_machines_names(agent, vault):
    assert agent.azure().logs_in_as() == "system"
    names = {"vm_name": "vm-1", "resource_group_name": "group-1", "subscription_id": fake.SUBSCRIPTION}
    assert names.items() <= vault.last_login()[1].items()


def test_saved_token_is_not_used_by_another_azure_identity(agent, cloud):
    assert agent.azure().logs_in_as() == "system"
    assert agent.azure(client_id="client").logs_in_as() == "client"
    assert agent.azure(object_id="object").logs_in_as() == "object"
    assert agent.workload().logs_in_as() == "workload"
    assert agent.workload().logs_in_as() is None
    assert agent.workload(cloud.federated_token("another pod")).logs_in_as() == "workload"
    assert agent.workload(AZURE_CLIENT_ID="client", AZURE_FEDERATED_TOKEN_FILE="").logs_in_as() == "client"
    assert agent.workload(AZURE_CLIENT_SECRET=cloud.client_secret, AZURE_FEDERATED_TOKEN_FILE="").logs_in_as() == "workload"


def test_workload_identity_needs_no_metadata_service(agent, cloud):
    cloud.overrides[fake.AZURE_INSTANCE] = (403, "")
    assert "status 403" in agent.azure().failure()
    assert agent.workload().logs_in_as() == "workload"


@pytest.mark.parametrize(("env", "reason"), [
    ({"AZURE_TENANT_ID": ""}, "AZURE_TENANT_ID is not set"),
    ({"AZURE_TENANT_ID": "other"}, "400: AADSTS90002"),
    ({"AZURE_FEDERATED_TOKEN_FILE": "/nonexistent"}, "AZURE_FEDERATED_TOKEN_FILE names: No such file"),
    ({"AZURE_CLIENT_SECRET": "wrong"}, "401: AADSTS7000215"),
    ({"AZURE_CLIENT_CERTIFICATE_PATH": "/nonexistent"}, "AZURE_CLIENT_CERTIFICATE_PATH is not supported"),
    ({"AZURE_AUTHORITY_HOST": "http://127.0.0.1:1"}, "AZURE_AUTHORITY_HOST must use https"),
    ({"SSL_CERT_FILE": ""}, "certificate"),
])
def test_failed_workload_identity_does_not_fall_back_to_the_machine(agent, cloud, env, reason):
    assert reason in agent.workload(**env).failure()
    assert fake.AZURE_TOKEN not in cloud.paths


def test_azure_refusals_are_explained_without_the_credential(agent, cloud):
    assert "400: Identity not found" in agent.azure(client_id="object").failure()
    assert "expected audience" in agent.azure(resource="https://other.invalid").failure()
    assert "401: AADSTS700212" in agent.workload(cloud.federated_token("pod", audience="vault")).failure()


@pytest.mark.parametrize(("path", "body", "reason"), [
    (fake.AZURE_INSTANCE, "<html>", "does not describe a machine"),
    (fake.AZURE_TOKEN, "<html>", "is not JSON"),
    (fake.AZURE_TOKEN, {"access_token": "a\nb"}, "has no usable access_token"),
    (fake.ACCOUNTS + "default/identity", "", "has no usable value"),
])
def test_unusable_metadata_response_is_explained(agent, cloud, path, body, reason):
    cloud.overrides[path] = (200, body)
    assert reason in (agent.gcp("gce") if path.startswith(fake.ACCOUNTS) else agent.azure()).failure()


def test_metadata_requests_ignore_proxies(agent):
    agent.env.update(dict.fromkeys(("http_proxy", "HTTP_PROXY", "HTTPS_PROXY", "all_proxy"), "http://127.0.0.1:1"))
    assert agent.azure().logs_in_as() == "system"


def test_check_contacts_nothing(agent, cloud):
    assert agent.gcp("iam").provide_key("application").run("-check") == 0, agent.log()
    assert agent.workload().run("-check") == 0, agent.log()
    assert cloud.paths == []


def test_agent_responds_and_stops_while_the_metadata_service_hangs(agent, cloud):
    cloud.overrides[fake.AZURE_TOKEN] = threading.Event()
    agent.azure().launch().process.wait_for("the token request", lambda: fake.AZURE_TOKEN in cloud.paths)
    assert agent.ask("GET", "status").json()["token"]["method"] == "azure"
    assert agent.stop() == 0


@pytest.mark.parametrize("set_up", [lambda a: a.gcp("gce"), lambda a: a.gcp("iam").provide_key("application"), CloudAgent.azure,
                                    CloudAgent.workload], ids=["gce", "iam", "managed-identity", "workload-identity"])
def test_live_check_predicts_the_login(agent, vault, set_up):
    set_up(agent)
    role, revocations = agent.keys["role"], count_revocations(vault.server)
    agent.keys["role"] = "unknown"
    if programs.is_vault():  # The fake has no roles.
        assert run_check(agent, 1)["login"].startswith("fails")
        agent.failure()
    agent.keys["role"] = role
    assert run_check(agent, 3)["login"].startswith("ok")
    agent.assert_nothing_leaked()
    assert agent.logs_in_as()
    assert run_check(agent, 0)["out"] == "identical"
    assert count_revocations(vault.server) == revocations
