"""The containers of the Kubernetes pod and of the Nomad job, started by Docker as their files say, on real servers.

Vault's roles are made by the commands at the top of each file. Only addresses differ: the containers use the host's loopback.
"""

import http.client
import os
import pathlib
import re
import subprocess
import tempfile
import textwrap

import pytest

import nomad_job
from box import TOP, run, wait_until
from compose_stack import StackApp
from daemons import ask
from login_methods import Jwt, Kubernetes
from manual import drop_notes
from servers import free_port
from stand import Stand
from manifests import KUBERNETES, NOMAD, of_kind
import provision

HTTP, HTTPS, METRICS = 5000, 5443, 8201


class WorkloadIdentity(Jwt):
    """What Nomad gives to a task."""

    kind, engine, namespace, task = "jwt-nomad", "jwt", "default", "agent"

    def claims(self):
        return {**super().claims(), "nomad_namespace": self.namespace, "nomad_job_id": "notes", "nomad_task": self.task}


@pytest.fixture(scope="module")
def stand(scratch, pair):
    """Under the names that provision.py gives by default. The tests of the manual need those names later, on the same database."""
    stand = Stand(scratch, pair, f"{TOP}/build/test-logs")
    stand.names = provision.Names()
    yield stand.provision(default_ttl="1h", max_ttl="2h",
                          dbinfo={"host": "127.0.0.1", "port": pair.mariadb.port, "database": "notes"})
    drop_notes(pair.mariadb)


def make_roles(stand, method, file):
    """Runs those commands of the file's first comment that write a role."""
    comment = re.match(r"(#.*\n)+", pathlib.Path(file).read_text(encoding="utf-8"))[0]
    script = textwrap.dedent("\n".join(re.findall(r"^#(   .*)$", comment, re.M))).replace("\\\n", "")
    commands = [line for line in script.splitlines() if re.search(r"vault \w+ \S+/roles?/", line)]
    stand.vault.call("DELETE", f"auth/{method.mount}/role/notes")
    run("sh", "-ec", "\n".join(['vault() { "$0" "$@"; }', *commands]), stand.bao.program,
        env={**os.environ, "VAULT_ADDR": stand.bao.address, "VAULT_CACERT": stand.bao.ca_file, "VAULT_TOKEN": stand.vault.token})


class Node:
    """What an orchestrator does on one machine: folders and containers."""

    def __init__(self, stand, root):
        self.stand, self.root = stand, pathlib.Path(root)
        self.ports = {port: free_port() for port in (HTTP, HTTPS, METRICS)}
        self.containers = {}

    def localized(self, text):
        text = re.sub(r"https://vault\.[\w.]+:8200", self.stand.bao.address, text)
        return re.sub(r"0\.0\.0\.0:(\d+)", lambda found: f"127.0.0.1:{self.ports[int(found[1])]}", text)

    def folder(self, name, files, mode=0o644, uid=0, gid=0):
        folder = self.root / name
        folder.mkdir()
        folder.chmod(0o755)
        for file, text in files.items():
            if file == "vault-ca.pem":
                text = pathlib.Path(self.stand.bao.ca_file).read_text(encoding="ascii")
            (folder / file).write_text(self.localized(text), encoding="utf-8")
            (folder / file).chmod(mode)
            os.chown(folder / file, uid, gid)
        return folder

    def start(self, name, options, image, args):
        """That each file asks for these restrictions is tested in test_orchestrators.py."""
        self.containers[name] = run("docker", "create", "--network", "host", "--read-only", "--cap-drop", "ALL", "--security-opt",
                                    "no-new-privileges", *options, image, *map(self.localized, args)).strip()
        run("docker", "start", self.containers[name])

    def exit_code(self, name):
        return int(run("docker", "wait", self.containers[name]))

    def succeeds(self, name, command):
        return subprocess.run(["docker", "exec", self.containers[name], *command], capture_output=True, check=False).returncode == 0

    def answers(self, port, path):
        try:
            return ask(http.client.HTTPConnection("127.0.0.1", self.ports[port], timeout=5), "GET", path).status == 200
        except (OSError, http.client.HTTPException):
            return False

    def check_notes_and_stop(self, text):
        """The app ends before its sidecar, which leaves no database user."""
        app = StackApp(self.ports[HTTP], self.ports[HTTPS], self.stand.pair.root_ca)
        app.tls.check_hostname = False  # the certificate has the service's name in the cluster
        assert app.add(text, tls=True)["text"] in self.stand.table()
        assert len(self.users()) == 1
        for name in ("app", "agent"):
            run("docker", "stop", "-t", "30", self.containers[name])
            assert self.exit_code(name) == 0
        wait_until("the database user to be dropped", lambda: not self.users())

    def users(self):
        return self.stand.mariadb.sql("SELECT User FROM mysql.user WHERE User RLIKE '^v-(kubernetes|jwt)'")

    def remove(self):
        for container in self.containers.values():
            subprocess.run(["docker", "logs", "--tail", "20", container], check=False)  # shown where the test has failed
            run("docker", "rm", "-f", container)


@pytest.fixture
def node(images, stand):
    with tempfile.TemporaryDirectory(prefix="leasekeeper-node.", dir="/dev/shm") as root:
        node = Node(stand, root)
        yield node
        node.remove()


def start_in_pod(node, c, group):
    options = ["--user", "{runAsUser}:{runAsGroup}".format(**c["securityContext"]), "--group-add", str(group)]
    for m in c["volumeMounts"]:
        options += ["-v", f"{node.root / m['name'] / m.get('subPath', '')}:{m['mountPath']}:{'ro' if m.get('readOnly') else 'rw'}"]
    options += [f"--env={e['name']}={e['value'].replace('$(POD_IP)', '127.0.0.1')}" for e in c.get("env", []) if "value" in e]
    if "resources" in c:
        options += ["--memory", c["resources"]["limits"]["memory"].replace("Mi", "m")]
    if "command" in c:
        options += ["--entrypoint", c["command"][0]]
    node.start(c["name"], options, c["image"], c.get("command", [])[1:] + c.get("args", []))


def passes(node, c, probe):
    if "exec" in probe:
        return node.succeeds(c["name"], probe["exec"]["command"])
    port = next(p["containerPort"] for p in c["ports"] if p["name"] == probe["httpGet"]["port"])
    return node.answers(port, probe["httpGet"]["path"])


def test_the_containers_of_the_pod_serve_notes(node, stand):
    pod = of_kind("Deployment")["spec"]["template"]["spec"]
    group, method = pod["securityContext"]["fsGroup"], Kubernetes(stand)
    make_roles(stand, method, KUBERNETES)
    node.folder("config", of_kind("ConfigMap")["data"], gid=group)
    node.folder("vault-login", {"token": method.good()}, 0o640, gid=group)
    memory = node.folder("memory", {})
    for volume in (memory, node.folder("state", {})):  # as the kubelet makes an emptyDir: root's, of the pod's group, writable by all
        os.chown(volume, 0, group)
        volume.chmod(0o2777)

    first, *others = pod["initContainers"] + pod["containers"]
    start_in_pod(node, first, group)
    assert node.exit_code(first["name"]) == 0
    made = (memory / "run").stat()
    assert (made.st_mode & 0o777, made.st_uid, made.st_gid) == (0o710, first["securityContext"]["runAsUser"], group)
    for c in others:
        start_in_pod(node, c, group)
        for kind in (key for key in c if key.endswith("Probe")):
            wait_until(f"the {kind} of {c['name']}", lambda: passes(node, c, c[kind]), step=0.3)
    node.check_notes_and_stop("from a pod")


def start_task(node, task, identity):
    name, config, user = task[""][0], task["config"][0], task["user"][0]
    local = node.folder(f"{name}-local", {os.path.basename(t["destination"][0]): t["data"][0] for t in task.get("template", [])})
    tokens = {f"nomad_{i['name'][0]}.jwt": identity.good() for i in task.get("identity", [])}
    secrets = node.folder(f"{name}-secrets", tokens, 0o600, int(user.split(":")[0]))
    secrets.chmod(0o777)
    options = ["--user", user, "--memory", f"{task['resources'][0]['memory'][0]}m", "--pids-limit", str(config["pids_limit"][0]),
               "-v", f"{secrets}:/secrets", "-v", f"{node.root / 'alloc'}:/alloc",
               *(f"--group-add={group}" for group in config.get("group_add", [[]])[0]),
               *(f"--env={key}={value[0].replace('${NOMAD_IP_http}', '127.0.0.1')}" for key, value in task["env"][0].items())]
    for m in config.get("mount", []):
        options += ["-v", f"{local}:{m['target'][0]}:{'ro' if m.get('readonly') == [True] else 'rw'}"]
    node.start(name, options, config["image"][0], config.get("command", []) + config["args"][0])


def test_the_tasks_of_the_nomad_job_serve_notes(node, stand):
    group, identity = nomad_job.read(NOMAD)["job"][0]["group"][0], WorkloadIdentity(stand)
    make_roles(stand, identity, NOMAD)
    node.folder("alloc", {}).chmod(0o777)
    for task in group["task"]:
        start_task(node, task, identity)
    wait_until("the service's check", lambda: node.answers(HTTP, group["service"][0]["check"][0]["path"][0]), step=0.3)
    node.check_notes_and_stop("from an allocation")

    identity.task = "app"
    status, text = stand.vault.raw("POST", "auth/jwt-nomad/login", {"role": "notes", "jwt": identity.good()})
    assert status == 400 and "nomad_task" in str(text)
    identity.namespace, identity.task = "other", "agent"
    status, text = stand.vault.raw("POST", "auth/jwt-nomad/login", {"role": "notes", "jwt": identity.good()})
    assert status == 400 and "nomad_namespace" in str(text)
