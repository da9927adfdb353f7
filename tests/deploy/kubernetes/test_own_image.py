"""The section "Kubernetes" of docs/CONTAINERS.md, with the files of docs/examples/kubernetes and an image of the reader's own."""

import concurrent.futures
import contextlib
import http.client
import itertools
import os
import re
import shutil
import signal
import ssl
import threading

import pytest
import yaml

import plain_shell
from backends import DATABASE_NAME, TOP, Failed, complaints, run, wait_until
from cluster import container_status, is_ready
from manual import blocks_in, section_of
from programs import bao_program

PAGE = "docs/CONTAINERS.md"
IMAGE = "localhost/leasekeeper-test/reader:test"
NUMBERS = itertools.count()
(SET_UP,) = blocks_in(re.search(r"^## Kubernetes\n.*?^#", (TOP / PAGE).read_text(), re.M | re.S)[0])
DEPLOY, ROTATE = blocks_in(section_of(PAGE, "A Deployment"))
(RUN_JOB,) = blocks_in(section_of(PAGE, "A Job"))
(START_NGINX,) = blocks_in(section_of(PAGE, "Reloading nginx"))


class Reader:
    """A shell in a copy of the examples, in which only the images and the database's address are filled in."""

    def __init__(self, cluster, backends, directory, agent_image):
        self.cluster, self.directory, self.namespace = cluster, directory, f"own{next(NUMBERS)}"
        self.env = {**os.environ, "KUBECONFIG": str(cluster.kubeconfig), "NAMESPACE": self.namespace, "VAULT_FORMAT": "json",
                    "VAULT_ADDR": backends.server.address, "VAULT_CACERT": backends.authority.file,
                    "VAULT_TOKEN": backends.vault.token, "PATH": f"{TOP}/build:{os.environ['PATH']}"}
        cluster.kubectl("create", "namespace", self.namespace)
        shutil.copytree(TOP / "docs/examples/kubernetes", directory)
        database = [{"name": "DB_HOST", "value": DATABASE_NAME}, {"name": "DB_PORT", "value": str(backends.database.port)}]
        for file in directory.glob("*.yaml"):
            *others, workload = yaml.safe_load_all(file.read_text())
            pod = workload["spec"]["template"]["spec"]
            pod["initContainers"][0]["image"] = agent_image
            pod["containers"][0].update(image=IMAGE, env=database)
            file.write_text(yaml.safe_dump_all([*others, workload]))

    def type(self, script, app="myapp"):
        setup = f'vault() {{ {bao_program()} "$@"; }}\ncd {self.directory}\nAPP={app}'
        return run(*plain_shell.arguments(script, setup), env=self.env)

    def pods(self):
        return self.cluster.pods(self.namespace)

    def delete_workloads(self):
        self.cluster.kubectl("-n", self.namespace, "delete", "deployments,jobs", "--all")
        wait_until("the pods to be gone", lambda: not self.pods(), 90, 0.3)


@pytest.fixture(scope="module")
def roles(cluster, backends):
    vault = backends.vault
    vault.write("database/config/notes", {"allowed_roles": "notes,myapp"})
    vault.write("database/roles/myapp", vault.read("database/roles/notes")["data"])
    vault.write("pki_int/roles/nginx", {"allowed_domains": "www.example.org", "allow_bare_domains": True, "ttl": "24h"})


@pytest.fixture
def reader(roles, cluster, backends, manifest, tmp_path):
    reader = Reader(cluster, backends, tmp_path / "kubernetes", re.search(r"localhost/leasekeeper/agent:\S+", manifest)[0])
    yield reader
    cluster.describe(reader.namespace)
    reader.delete_workloads()
    for accessor in backends.tokens():
        backends.vault.write("auth/token/revoke-accessor", {"accessor": accessor})
    backends.wait_until_nothing_is_left()


def serving_user(pod):
    with contextlib.closing(http.client.HTTPConnection(pod["status"]["podIP"], 8000, timeout=30)) as connection:
        connection.request("GET", "/")
        response = connection.getresponse()
        assert response.status == 200
        return response.read().decode()


@contextlib.contextmanager
def repeating(request):
    """Repeat a request throughout the block. The first one that fails raises its error afterwards."""
    stop = threading.Event()

    def repeat():
        request()
        while not stop.wait(0.1):
            request()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        requests = pool.submit(repeat)
        try:
            yield
        finally:
            stop.set()
        requests.result()


def test_a_deployment_serves_through_a_rotation_and_restarts_of_its_sidecar(reader, cluster, backends):
    for _ in range(2):
        reader.type(SET_UP)
        reader.type(DEPLOY)
    pods = reader.pods()
    first = set(map(serving_user, pods))
    assert len(first) == 2 and first == backends.users()
    assert cluster.files_with_a_token(pods[0], "agent") and cluster.files_with_a_token(pods[0], "app") == []
    assert cluster.shell(pods[0], "app", "ls -d /run/vault-login /run/secrets/* 2>/dev/null || true") == ""
    assert "consumers_only" in cluster.shell(pods[0], "app", "! /opt/leasekeeper/leasekeeper rotate db 2>&1")
    assert complaints(cluster.log(pods[0], "agent")) == []

    with repeating(lambda: list(map(serving_user, pods))):
        reader.type(ROTATE)
        rotated = backends.credentials()
        cluster.restart(pods[0], "agent", signal.SIGTERM)
        cluster.restart(pods[1], "agent", signal.SIGKILL)
    assert backends.credentials() == rotated
    assert set(map(serving_user, pods)) == backends.users() and len(first & backends.users()) == 1
    assert [container_status(pod, "app")["restartCount"] for pod in reader.pods()] == [0, 0]

    reader.delete_workloads()
    backends.wait_until_nothing_is_left()


def test_a_refused_setup_changes_nothing(reader, cluster, backends):
    reader.type(SET_UP)

    def state():
        config_map = cluster.get(f"/api/v1/namespaces/{reader.namespace}/configmaps/myapp-agent")
        return config_map["data"], backends.vault.read("sys/policies/acl/myapp")["data"]["policy"]

    before, config = state(), reader.directory / "myapp.hcl"
    config.write_text(config.read_text().replace("creds/myapp", "creds/other"))
    with pytest.raises(Failed, match="Code: 403"):
        reader.type("VAULT_TOKEN=unknown " + SET_UP)
    config.write_text(config.read_text() + "mistake\n")
    with pytest.raises(Failed, match="myapp.hcl"):
        reader.type(SET_UP)
    assert state() == before


def running_job(reader):
    """Return the job's pod and its database user, once the program has logged in."""
    (pod,) = wait_until("the job's pod", reader.pods, 60, 0.3)
    return pod, wait_until("the job's user", lambda: re.match(r"v-\S+(?=\n)", reader.cluster.log(pod, "app")), 120, 0.3)[0]


def test_a_job_keeps_its_user_until_it_completes_and_then_leaves_nothing(reader, cluster, backends):
    reader.type(SET_UP)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        command = pool.submit(reader.type, RUN_JOB)
        pod, user = running_job(reader)
        try:
            cluster.shell(pod, "agent", "leasekeeper rotate db && leasekeeper wait db")
            cluster.restart(pod, "agent", signal.SIGTERM)
            assert len(backends.users()) == 2 and not command.done()
        finally:
            cluster.shell(pod, "app", "echo 0 >/tmp/status")
        command.result()
    assert re.findall(r"^v-\S+", cluster.log(pod, "app"), re.M) == [user, user]
    assert backends.credentials() == (set(), set())


def test_a_failed_job_is_not_repeated_and_leaves_nothing(reader, cluster, backends):
    reader.type(SET_UP)
    reader.type(RUN_JOB.partition(" &&\n")[0])
    pod, _ = running_job(reader)
    cluster.shell(pod, "app", "echo 3 >/tmp/status")
    cluster.kubectl("-n", reader.namespace, "wait", "--for=condition=failed", "--timeout=2m", "jobs", "--all")
    (pod,) = reader.pods()
    assert container_status(pod, "app")["state"]["terminated"]["exitCode"] == 3
    assert backends.credentials() == (set(), set())


def served_certificate(pod):
    return ssl.get_server_certificate((pod["status"]["podIP"], 8443), timeout=30)


def test_nginx_is_reloaded_from_the_sidecar_and_cannot_reach_the_token(reader, cluster, backends):
    cluster.kubectl("label", "namespace", reader.namespace, "pod-security.kubernetes.io/enforce=restricted")
    reader.type(SET_UP, app="nginx")
    reader.type(START_NGINX)
    (pod,) = reader.pods()
    cluster.shell(pod, "agent", "leasekeeper wait")
    assert cluster.shell(pod, "agent", "leasekeeper health") == "ok\n"

    first = served_certificate(pod)
    with repeating(lambda: served_certificate(pod)):
        cluster.shell(pod, "agent", "leasekeeper rotate tls && leasekeeper wait tls")
        wait_until("nginx to serve the new certificate", lambda: served_certificate(pod) != first, 30, 0.2)
        cluster.restart(pod, "agent", signal.SIGTERM)
    assert served_certificate(pod) in cluster.shell(pod, "nginx", "cat /run/tls/nginx.pem")
    assert is_ready(cluster.refresh(pod)) and container_status(cluster.refresh(pod), "nginx")["restartCount"] == 0

    # The agent makes itself undumpable, but its probe and an operator's shell do not. This process stands in for those.
    pid = cluster.shell(pod, "agent", "sleep 600 >/dev/null 2>&1 & echo $!").strip()
    list_state = f"ls /proc/{pid}/root/run/agent/state 2>&1 || true"
    assert "tokens.json" in cluster.shell(pod, "agent", list_state)
    assert "Permission denied" in cluster.shell(pod, "nginx", list_state)
    assert cluster.files_with_a_token(pod, "nginx") == []
