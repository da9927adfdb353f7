"""The agent's image as the Vault Agent Injector's agent-image.

The injector's webhook does not run here. The pods have the containers, volumes, commands and configuration that it adds.
"""

import base64
import json
import re
import signal

import pytest

from backends import wait_until
from cluster import container_status, is_ready

NAMESPACE = "injected"
ADDRESS = "https://vault.vault.svc:8200"
START = "echo ${VAULT_CONFIG?} | base64 -d > /home/vault/config.json && vault agent -config=/home/vault/config.json"
REVOKE = f"/bin/sleep 1 && /bin/vault token revoke -address={ADDRESS} -ca-cert=/vault/tls/ca.crt -self"
TEMPLATE = '{{ with secret "database/creds/notes" }}{{ range $k, $v := .Data }}{{ $k }}: {{ $v }}\n{{ end }}{{ end }}'


def agent_config(is_init, persist, enable_quit, proxy_only):
    method = {"type": "kubernetes", "mount_path": "auth/kubernetes",
              "config": {"role": NAMESPACE, "token_path": "/var/run/secrets/kubernetes.io/serviceaccount/token"}}
    config = {"auto_auth": {"method": method, "sink": [{"type": "file", "config": {"path": "/home/vault/.vault-token"}}]},
              "exit_after_auth": is_init, "pid_file": "/home/vault/.pid",
              "vault": {"address": ADDRESS, "ca_cert": "/vault/tls/ca.crt"},
              "template": [{"destination": "/vault/secrets/db", "contents": TEMPLATE,
                            "left_delimiter": "{{", "right_delimiter": "}}"}],
              "template_config": {"exit_on_retry_failure": True}}
    if persist or enable_quit:
        config["listener"] = [{"type": "tcp", "address": "127.0.0.1:8200", "tls_disable": True}]
        config["cache"] = {}
    if persist:
        config["cache"] = {"use_auto_auth_token": "true", "persist": {"type": "kubernetes", "path": "/vault/agent-cache"}}
    if enable_quit:
        config["listener"][0]["agent_api"] = {"enable_quit": True}
    if proxy_only:
        del config["template"]
        config["auto_auth"]["sink"].append({"type": "file", "config": {"path": "/vault/secrets/token"}})
    return base64.b64encode(json.dumps(config).encode()).decode()


def agent_container(image, is_init, persist, enable_quit, proxy_only):
    mounts = {"home-init" if is_init else "home-sidecar": "/home/vault", "secrets": "/vault/secrets", "tls": "/vault/tls"}
    if persist:
        mounts["cache"] = "/vault/agent-cache"
    environment = {"VAULT_LOG_LEVEL": "info", "VAULT_LOG_FORMAT": "standard",
                   "VAULT_CONFIG": agent_config(is_init, persist, enable_quit, proxy_only)}
    return {"name": "vault-agent-init" if is_init else "vault-agent", "image": image, "command": ["/bin/sh", "-ec"], "args": [START],
            "env": [{"name": name, "value": value} for name, value in environment.items()],
            "volumeMounts": [{"name": name, "mountPath": path} for name, path in mounts.items()],
            "securityContext": {"runAsUser": 100, "runAsGroup": 1000, "runAsNonRoot": True, "readOnlyRootFilesystem": True,
                                "allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}}


def injected_pod(name, image, persist=False, enable_quit=False, revoke=False, proxy_only=False, restart_policy="Always",
                 grace_seconds=30):
    """The options stand for agent-cache-enable, agent-enable-quit and agent-revoke-on-shutdown.

    proxy_only stands for agent-inject-token without a template.
    """
    init, sidecar = (agent_container(image, is_init, persist, enable_quit, proxy_only) for is_init in (True, False))
    if revoke:
        sidecar["lifecycle"] = {"preStop": {"exec": {"command": ["/bin/sh", "-c", REVOKE]}}}
    read = "cat /vault/secrets/token; echo" if proxy_only else "grep username /vault/secrets/db"
    app = {"name": "app", "image": image, "volumeMounts": [{"name": "secrets", "mountPath": "/vault/secrets"}],
           "command": ["sh", "-c", f"trap 'exit 0' TERM; {read}; sleep infinity & wait"]}
    if proxy_only:  # As with Vault Agent, a sink has mode 0640.
        app["securityContext"] = {"runAsUser": 64014, "runAsGroup": 1000}
    volumes = [{"name": volume, "emptyDir": {"medium": "Memory"}} for volume in ("home-init", "home-sidecar", "secrets", "cache")]
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": NAMESPACE},
            "spec": {"initContainers": [init], "containers": [app, sidecar],
                     "restartPolicy": restart_policy, "terminationGracePeriodSeconds": grace_seconds,
                     "volumes": [*volumes, {"name": "tls", "secret": {"secretName": "vault-tls"}}]}}


@pytest.fixture(scope="module")
def namespace(cluster, backends):
    cluster.kubectl("create", "namespace", NAMESPACE)
    cluster.kubectl("-n", NAMESPACE, "create", "secret", "generic", "vault-tls", f"--from-file=ca.crt={backends.authority.file}")
    wait_until("the default service account", lambda: cluster.get(f"/api/v1/namespaces/{NAMESPACE}/serviceaccounts")["items"], 90, 0.3)
    # A role as it is written for Vault Agent, which relies on the default policy.
    backends.vault.write(f"sys/policies/acl/{NAMESPACE}", {"policy": 'path "database/creds/notes" { capabilities = ["read"] }'})
    backends.vault.write(f"auth/kubernetes/role/{NAMESPACE}", {
        "bound_service_account_names": "default", "bound_service_account_namespaces": NAMESPACE, "token_policies": NAMESPACE,
        "token_ttl": "1h"})


@pytest.fixture
def inject(namespace, cluster, backends, manifest):
    """Start a pod, and return it once its sidecar has a token and has written the template."""
    def start(name, **options):
        pod = injected_pod(name, re.search(r"localhost/leasekeeper/agent:\S+", manifest)[0], **options)
        cluster.kubectl("create", "-f", "-", stdin=json.dumps(pod))
        wait_until("the pod", lambda: is_ready(cluster.refresh(pod)), 120, 0.3)
        wait_for_sidecar(cluster, pod)
        return cluster.refresh(pod)

    yield start
    cluster.describe(NAMESPACE)
    for pod in cluster.pods(NAMESPACE):
        cluster.delete(pod)
    for accessor in backends.tokens():
        backends.vault.write("auth/token/revoke-accessor", {"accessor": accessor})
    backends.wait_until_nothing_is_left()


def wait_for_sidecar(cluster, pod):
    wait_until("the sidecar to be ready", lambda: "all required secrets are published" in cluster.log(pod, "vault-agent"), 60, 0.3)


def user_in_file(cluster, pod):
    return cluster.shell(pod, "app", "grep username /vault/secrets/db").split()[1]


def user_at_start(cluster, pod):
    return wait_until("the app to print its user", lambda: cluster.log(pod, "app")).split()[1]


def test_a_plain_pod_gets_its_file_and_no_token(inject, cluster, backends):
    pod = inject("plain")
    assert {user_at_start(cluster, pod), user_in_file(cluster, pod)} <= backends.users()
    assert cluster.files_with_a_token(pod, "app") == []
    assert cluster.shell(pod, "vault-agent", "cat /home/vault/.vault-token 2>/dev/null || true") == ""
    before = backends.credentials()
    cluster.restart(pod, "vault-agent", signal.SIGKILL)
    wait_for_sidecar(cluster, pod)
    assert backends.credentials() == before


def test_the_sidecar_adopts_the_leases_of_the_init_container(inject, cluster, backends):
    logins = backends.logins()
    pod = inject("hand-over", persist=True)
    assert {user_at_start(cluster, pod)} == {user_in_file(cluster, pod)} == backends.users()
    assert backends.logins() == logins + 1
    assert cluster.files_with_a_token(pod, "vault-agent")
    assert cluster.files_with_a_token(pod, "app") == []


def test_a_pod_without_a_template_gets_the_placeholder_and_uses_the_proxy(inject, cluster, backends):
    logins = backends.logins()
    pod = inject("proxy-only", persist=True, proxy_only=True)
    assert wait_until("the app to print its token", lambda: cluster.log(pod, "app")).strip() == "leasekeeper-placeholder"
    response = cluster.shell(pod, "app", 'curl -fsS -H "X-Vault-Token: $(cat /vault/secrets/token)" '
                                         "http://127.0.0.1:8200/v1/database/creds/notes")
    assert {json.loads(response)["data"]["username"]} == backends.users()
    assert backends.logins() == logins + 1
    assert cluster.files_with_a_token(pod, "app") == []


def test_revoke_on_shutdown_leaves_no_user_and_no_token(inject, cluster, backends):
    pod = inject("revoke", persist=True, revoke=True)
    assert backends.users() and backends.tokens()
    cluster.delete(pod)
    backends.wait_until_nothing_is_left()
    assert [warning for warning in cluster.warnings(NAMESPACE) if "PreStop" in warning] == []


def test_the_app_of_a_job_can_ask_the_sidecar_to_quit(inject, cluster):
    pod = inject("quit", enable_quit=True, restart_policy="Never")
    cluster.shell(pod, "app", "wget -q -O - --post-data '' http://127.0.0.1:8200/agent/v1/quit")
    ended = wait_until("the sidecar to exit", lambda: container_status(cluster.refresh(pod), "vault-agent")["state"].get("terminated"),
                       60, 0.3)
    assert ended["exitCode"] == 0


def test_a_deleted_pod_exits_without_being_killed(inject, cluster):
    """The kubelet would kill a sidecar that misses SIGTERM only after an hour, long after delete() has given up."""
    pod = inject("deleted", persist=True, grace_seconds=3600)
    cluster.delete(pod)
    assert cluster.pods(NAMESPACE) == []
