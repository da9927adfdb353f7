"""What others start our containers by: Docker Swarm, Kubernetes, Nomad; and the workflow that publishes the images."""

import json
import os
import re
import shutil
import subprocess

import pytest

import nomad_job
from box import TOP, locked, run, wait_until
from compose_stack import StackApp
from servers import Failed, free_port
from toolchain import TEST_BUILD, go
from manifests import COMPOSE, KUBERNETES, NOMAD, documents, of_kind

SCHEMAS = os.path.join(TOP, "tests", "deploy", "schemas")
TOOLS = {"kubeconform": "github.com/yannh/kubeconform/cmd/kubeconform@v0.8.0"}
AGENT, APP, NOTES_GROUP = 64013, 64014, 64014
RUN = "/run/leasekeeper"


def tool(name):
    """Return the path of a checker. It is built with the Go suites' toolchain and flags, to share their compiled standard library."""
    path = shutil.which(name) or os.path.join(TOP, "build", "tools", name)
    if not os.path.exists(path):
        go(TOP, "install", TOOLS[name], env={**TEST_BUILD, "GOBIN": os.path.dirname(path)})
    return path


# The same containers, said in three ways. Each reader returns {"agent": ..., "app": ...} with the same members.

def container(image, args, uid, groups, run_read_only, hardened):
    name = re.search(r"/([\w-]+):", image.replace("${DB:-mariadb}", "mariadb")).group(1)
    return {"image": name, "args": args, "uid": int(uid), "is_in_notes": NOTES_GROUP in map(int, groups),
            "run_read_only": run_read_only, "hardened": hardened}


def by_compose(file):
    services, found = documents(os.path.join(COMPOSE, file))[0]["services"], {}
    for name in ("agent", "app"):
        s = services[name]
        uid, gid = s["user"].split(":")
        volume = next(v for v in s["volumes"] if v.startswith(f"run:{RUN}"))
        found[name] = container(s["image"], s.get("command", []), uid, [gid, *s.get("group_add", [])], volume.endswith(":ro"),
                                s["read_only"] and s["cap_drop"] == ["ALL"])
    return found


def by_kubernetes():
    pod, found = of_kind("Deployment")["spec"]["template"]["spec"], {}
    for c in pod["initContainers"][1:] + pod["containers"]:
        may = c["securityContext"]
        mount = next(m for m in c["volumeMounts"] if m["mountPath"] == RUN)
        assert (mount["name"], mount["subPath"]) == ("memory", "run")
        groups = [may["runAsGroup"], pod["securityContext"]["fsGroup"]]
        found[c["name"]] = container(c["image"], c.get("args", []), may["runAsUser"], groups, mount.get("readOnly", False),
                                     may["readOnlyRootFilesystem"] and may["capabilities"] == {"drop": ["ALL"]})
    return found


@pytest.mark.parametrize("others", [lambda: by_compose("stack.yaml"), by_kubernetes], ids=["swarm", "kubernetes"])
def test_an_orchestrator_starts_what_compose_starts(others):
    wanted = by_compose("compose.yaml")
    assert [wanted[name]["uid"] for name in ("agent", "app")] == [AGENT, APP]
    assert others() == wanted


def test_nomad_starts_what_compose_starts_without_a_docker_volume():
    """A Nomad client refuses Docker volumes by default, so the socket is in the allocation's directory."""
    wanted = by_compose("compose.yaml")
    tasks = {task[""][0]: task for task in nomad_job.read(NOMAD)["job"][0]["group"][0]["task"]}
    assert set(tasks) == set(wanted)
    for name, task in tasks.items():
        config = task["config"][0]
        uid, gid = task["user"][0].split(":")
        args = [] if "command" in config else config["args"][0]
        found = container(config["image"][0], args, uid, [gid, *config.get("group_add", [[]])[0]], wanted[name]["run_read_only"],
                          config["readonly_rootfs"] == [True] and config["cap_drop"] == [["all"]])
        assert found == wanted[name]
        assert "volumes" not in config and all(m["type"] == ["bind"] and m["source"] == ["local"] for m in config.get("mount", []))


def test_the_shared_memory_is_that_of_compose():
    def options(file):
        return documents(os.path.join(COMPOSE, file))[0]["volumes"]["run"]["driver_opts"]["o"].replace("${TMPFS_MORE:-}", "")
    assert options("compose.yaml") == options("stack.yaml")


def test_kubernetes_manifests_fit_their_schemas():
    shown = subprocess.run([tool("kubeconform"), "-strict", "-summary", "-schema-location", os.path.join(SCHEMAS, "kubernetes.json"),
                            KUBERNETES], capture_output=True, text=True, check=False)
    assert shown.returncode == 0 and "Valid: 6, Invalid: 0, Errors: 0, Skipped: 0" in shown.stdout, shown.stdout + shown.stderr


def test_a_pod_is_restricted_and_its_app_cannot_log_in():
    """PodSecurity's profile `restricted`, which the namespace enforces; the schema knows no other volumes than it allows."""
    pod = of_kind("Deployment")["spec"]["template"]["spec"]
    assert of_kind("Namespace")["metadata"]["labels"]["pod-security.kubernetes.io/enforce"] == "restricted"
    assert pod["securityContext"]["runAsNonRoot"] and pod["securityContext"]["seccompProfile"] == {"type": "RuntimeDefault"}
    assert not {"hostNetwork", "hostPID", "hostIPC"} & set(pod) and pod["automountServiceAccountToken"] is False
    for c in pod["initContainers"] + pod["containers"]:
        assert c["securityContext"]["allowPrivilegeEscalation"] is False and c["securityContext"]["capabilities"] == {"drop": ["ALL"]}
        assert not [p for p in c.get("ports", []) if "hostPort" in p]
    for volume in ("vault-login", "state"):
        holders = [c["name"] for c in pod["initContainers"] + pod["containers"] if volume in [m["name"] for m in c["volumeMounts"]]]
        assert holders == ["agent"]


def test_the_nomad_job_fits_its_schema():
    with open(os.path.join(SCHEMAS, "nomad.json"), encoding="utf-8") as f:
        assert not list(nomad_job.misfits(nomad_job.read(NOMAD), json.load(f)))


def test_the_workflow_uses_only_pinned_actions_of_github():
    with open(os.path.join(TOP, ".github", "workflows", "ci.yaml"), encoding="utf-8") as f:
        used = re.findall(r"uses: (\S+)", f.read())
    assert used and all(re.fullmatch(r"actions/[\w-]+@[0-9a-f]{40}", name) for name in used), used


# With the images of the stack

@pytest.fixture
def swarm():
    """This engine as a swarm of one node. One that is not ours stays what it is."""
    if not os.environ.get("DOCKER_HOST", "").startswith("unix:///run/leasekeeper-deploy."):
        pytest.skip("the engine that answers is not the tests' own")
    with locked("swarm"):  # see no_swarm in test_mysql.py
        run("docker", "swarm", "init", "--advertise-addr", "127.0.0.1", "--listen-addr", f"127.0.0.1:{free_port()}")
        yield "leasekeeper-swarm"
        subprocess.run(["docker", "stack", "rm", "leasekeeper-swarm"], capture_output=True, check=False)
        subprocess.run(["docker", "swarm", "leave", "--force"], capture_output=True, check=False)


def test_the_stack_serves_notes_on_a_swarm(stack, swarm):
    """Vault and the database are those of the stack of containers, which join the swarm's networks."""
    for kind, name, path in (("secret", "role-id", "/run/credentials/role-id"), ("secret", "secret-id", "/run/credentials/secret-id"),
                             ("config", "vault-ca", "/run/vault-ca/ca.pem")):
        run("docker", kind, "create", f"notes-{name}", "-", input=stack.exec("agent", "cat", path))
    ports = {"NOTES_PORT": free_port(), "NOTES_TLS_PORT": free_port()}
    env = {**os.environ, "NOTES_REPLICAS": "1", "NOTES_ALLOWED_HOSTS": "localhost 127.0.0.1",
           **{k: str(v) for k, v in ports.items()}}
    run("docker", "stack", "deploy", "--resolve-image", "never", "-c", os.path.join(COMPOSE, "stack.yaml"), swarm, env=env)
    joined = {"vault": "vault", "data": "db"}
    try:
        for network, service in joined.items():
            run("docker", "network", "connect", "--alias", service, f"{swarm}_{network}", stack.ids()[service])
        app = StackApp(ports["NOTES_PORT"], ports["NOTES_TLS_PORT"], stack.exec("agent", "cat", "/run/credentials/notes-ca.pem"))
        wait_until("the app on the swarm", app.is_ready, step=0.5)
        assert app.add("from a swarm", tls=True)["text"] in stack.table()
    except Failed as e:
        tasks = run("docker", "stack", "ps", "--no-trunc", swarm)
        logs = [subprocess.run(["docker", "service", "logs", "--tail", "8", f"{swarm}_{s}"], capture_output=True, text=True,
                               check=False).stdout for s in ("agent", "app")]
        raise Failed("\n".join([str(e), tasks, *logs])) from None
    finally:
        for network, service in joined.items():
            subprocess.run(["docker", "network", "disconnect", "-f", f"{swarm}_{network}", stack.ids()[service]], capture_output=True,
                           check=False)
