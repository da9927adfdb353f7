"""A Nomad server and client in one process inside sandbox.sh, with a Docker Engine of their own."""

import contextlib
import json
import os
import urllib.request
from pathlib import Path

from backends import NODE, files_with_a_token, run, start, wait_until

ADDRESS = "http://127.0.0.1:4646"
# By default Nomad probes the clouds' metadata addresses, Consul and an update server. The Docker driver keeps its defaults,
# except that it does not delete the images, which cannot be pulled again.
CONFIG = """
disable_update_check = true
consul {
  address          = "unix:///run/nomad/no-consul.sock"
  auto_advertise   = false
  client_auto_join = false
  server_auto_join = false
}
client {
  network_interface = "node0"
  cpu_total_compute = 4000
  options = {
    "driver.allowlist"     = "docker"
    "fingerprint.denylist" = "consul,vault,env_aws,env_azure,env_digitalocean,env_gce"
  }
}
plugin "docker" {
  config {
    gc { image = false }
  }
}
"""


class Node:
    def __init__(self):
        directory = Path("/run/nomad")
        directory.mkdir()
        (directory / "docker.json").write_text("{}", encoding="ascii")
        (directory / "agent.hcl").write_text(CONFIG, encoding="ascii")
        docker = start("dockerd", f"--config-file={directory}/docker.json", f"--cgroup-parent=/{os.environ['CGROUP']}/docker",
                       "--bip=10.78.0.1/24", f"--dns={NODE}", "--ip-masq=false")
        docker.wait_for("Docker's socket", lambda: os.path.exists("/run/docker.sock"), 120)
        run("docker", "load", "--input", os.environ["IMAGES"])
        agent = start("nomad", "agent", "-dev", f"-config={directory}/agent.hcl", "-data-dir=/var/lib/nomad", "-log-level=info")

        def can_run_containers():
            with contextlib.suppress(OSError):
                return any(node["Status"] == "ready" and (node["Drivers"] or {}).get("docker", {}).get("Healthy")
                           for node in self.get("nodes"))
        wait_until("the Docker driver", lambda: not agent.running() or can_run_containers(), 180, 0.5)
        assert agent.running(), agent.tail()

    @staticmethod
    def read(path):
        with urllib.request.urlopen(f"{ADDRESS}/v1/{path}", timeout=60) as response:
            return response.read().decode()

    def get(self, path):
        return json.loads(self.read(path))

    @staticmethod
    def nomad(*words, stdin=None):
        return run("nomad", *words, stdin=stdin, env={**os.environ, "NOMAD_ADDR": ADDRESS})

    def allocations(self, namespace="default"):
        """Return those that have not ended."""
        return [a for a in self.get(f"allocations?namespace={namespace}") if a["ClientStatus"] in ("pending", "running")]

    def healthy_addresses(self):
        """Return the registered instances of the service whose check passes, as a load balancer would use them."""
        def passes(service):
            checks = self.get(f"client/allocation/{service['AllocID']}/checks")
            return checks and all(check["Status"] == "success" for check in checks.values())
        return [(service["Address"], service["Port"]) for service in self.get("service/notes") if passes(service)]

    def log(self, allocation, task):
        query = f"task={task}&type=stderr&plain=true&namespace={allocation['Namespace']}"
        try:
            return self.read(f"client/fs/logs/{allocation['ID']}?{query}")
        except OSError:  # the task has not started
            return ""

    @staticmethod
    def container(allocation, task):
        """Return Docker's description of the task's container."""
        return json.loads(run("docker", "inspect", f"{task}-{allocation['ID']}"))[0]

    def files_with_a_token(self, allocation, task):
        return files_with_a_token([mount["Source"] for mount in self.container(allocation, task)["Mounts"]])

    def task_state(self, allocation, task):
        return self.get(f"allocation/{allocation['ID']}")["TaskStates"][task]

    def describe(self, namespace="default"):
        """Print what explains a failure. pytest shows it only then."""
        for allocation in sorted(self.get(f"allocations?namespace={namespace}"), key=lambda a: a["CreateIndex"])[-2:]:
            for task, state in (allocation["TaskStates"] or {}).items():
                print(f"--- {allocation['ID'][:8]} {task}", *(event["DisplayMessage"] for event in state["Events"]),
                      *self.log(allocation, task).splitlines()[-20:], sep="\n")
