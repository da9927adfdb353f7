"""compose/orchestrators/kubernetes.yaml, with only the CA filled in, and the Vault role that its first comment documents."""

import os
import signal
import textwrap
import time

import pytest

from backends import complaints, replace_once, request, traffic, wait_until
from cluster import container_status, is_ready

HOST = "notes.notes.svc"
ROLE = "auth/kubernetes/role/notes"


class Deployment:
    def __init__(self, cluster, backends, manifest):
        self.cluster = cluster
        ca = textwrap.indent(backends.authority.pem, "    ")
        self.manifest = replace_once(manifest, "    the CA of Vault's certificate, as PEM\n", ca)

    def pods(self):
        return self.cluster.pods("notes")

    def apply(self, manifest=None):
        self.cluster.kubectl("apply", "-f", "-", stdin=manifest or self.manifest)
        self.wait_for_rollout()
        self.service = (self.cluster.get("/api/v1/namespaces/notes/services/notes")["spec"]["clusterIP"], 80)
        wait_until("kube-proxy to route the Service", lambda: request(self.service, HOST) == 200, 60, 0.2)

    def wait_for_rollout(self):
        self.cluster.kubectl("-n", "notes", "rollout", "status", "deployment/notes", "--timeout=180s")
        wait_until("the old pods to be gone", lambda: [is_ready(pod) for pod in self.pods()] == [True, True], 90, 0.3)

    def traffic(self, *pods):
        """Requests to the Service, and directly to these pods."""
        return traffic(lambda: [self.service, *((pod["status"]["podIP"], 5000) for pod in pods)], HOST)

    def delete(self):
        self.cluster.kubectl("-n", "notes", "delete", "deployment", "notes", "--ignore-not-found")
        wait_until("the pods to be gone", lambda: not self.pods(), 90, 0.3)


@pytest.fixture
def undeployed(cluster, backends, manifest):
    """Every test ends by deleting the pods, which must leave no database user and no token."""
    backends.vault.call("DELETE", ROLE)
    backends.run_documented_commands(manifest)
    deployment = Deployment(cluster, backends, manifest)
    yield deployment
    cluster.describe("notes")
    deployment.delete()
    backends.wait_until_nothing_is_left()


@pytest.fixture
def notes(undeployed):
    undeployed.apply()
    return undeployed


def test_pods_get_the_least_privilege_and_the_app_has_no_token(notes, cluster, backends):
    tokens = backends.tokens().values()
    assert [(token["policies"], token["creation_ttl"]) for token in tokens] == [(["notes"], 3600)] * 2
    assert len(backends.users()) == 2
    pod = notes.pods()[0]
    assert cluster.files_with_a_token(pod, "agent")
    assert cluster.files_with_a_token(pod, "app") == []
    assert cluster.shell(pod, "app", "ls -d /run/vault-login /run/secrets/* 2>/dev/null || true") == ""
    assert request(notes.service, "rebound.example") == 421
    assert complaints(cluster.log(pod, "agent")) == []


def test_no_request_fails_during_a_rollout(notes, cluster, backends):
    users, tokens = backends.credentials()
    with notes.traffic():
        cluster.kubectl("-n", "notes", "rollout", "restart", "deployment/notes")
        notes.wait_for_rollout()
    wait_until("the old pods' users to be dropped", lambda: not users & backends.users())
    assert not tokens & set(backends.tokens())
    assert len(backends.users()) == len(backends.tokens()) == 2


def test_a_restarted_sidecar_adopts_its_leases_and_no_request_fails(notes, cluster, backends):
    before, pods = backends.credentials(), notes.pods()
    with notes.traffic(*pods):
        cluster.restart(pods[0], "agent", signal.SIGTERM)
        cluster.restart(pods[1], "agent", signal.SIGKILL)
    assert backends.credentials() == before
    assert [container_status(pod, "app")["restartCount"] for pod in notes.pods()] == [0, 0]


def test_no_request_fails_while_vault_tokens_are_replaced(undeployed, backends):
    backends.vault.write(ROLE, {"token_ttl": "20s", "token_max_ttl": "40s"})
    undeployed.apply()
    users, tokens = backends.credentials()
    with undeployed.traffic(*undeployed.pods()):
        backends.wait_until_revoked(users, tokens, 120)


@pytest.mark.skipif(not os.environ.get("SLOW"), reason="a service account token lasts at least ten minutes; set SLOW=1")
def test_the_agent_logs_in_with_a_replaced_service_account_token(undeployed, backends):
    backends.vault.write(ROLE, {"token_ttl": "45s", "token_max_ttl": "90s"})
    undeployed.apply(replace_once(undeployed.manifest, "expirationSeconds: 3600", "expirationSeconds: 600"))
    expired = time.monotonic() + 600 + 60  # the API server allows for a minute of clock skew
    with undeployed.traffic():
        wait_until("the first service account tokens to expire", lambda: time.monotonic() > expired, 700, 1)
        backends.wait_until_revoked(*backends.credentials(), 180)
