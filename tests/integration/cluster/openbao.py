"""An OpenBao or Vault cluster of three real nodes with raft storage on loopback, and what a test does to one of them."""

import os
import shutil
import signal

from servers import TOP

# stand.py makes the modules of compose/ importable: it stands first.
import stand  # noqa: E402,F401
from servers import OpenBao, Process, free_port, is_vault, wait_until, write_private
import provision

class Node(OpenBao):
    """One node. The first makes the cluster; the others join it, and have its certificate, keys and audit log."""

    def __init__(self, scratch, number, first=None):
        self.first, self.hung = first, False
        super().__init__(scratch, f"raft{number}")
        if first:
            self.keys, self.audit_log = first.keys, first.audit_log

    def _make_certificates(self):
        if not self.first:
            super()._make_certificates()
            return
        self.ca_file = self.first.ca_file
        for name, mode in (("tls.key", 0o600), ("tls.pem", 0o644)):
            path = shutil.copy(os.path.join(self.first.folder, name), self.folder)
            self.ids.give(path, self.uid, mode)

    def _write_config(self):
        os.mkdir(os.path.join(self.folder, "data"))
        self.ids.give(os.path.join(self.folder, "data"), self.uid, 0o700)
        path = os.path.join(self.folder, "server.hcl")
        cluster = f"127.0.0.1:{free_port()}"
        join = f"""retry_join {{
    leader_api_addr = "{self.first.address}"
    leader_ca_cert_file = "{self.ca_file}"
  }}""" if self.first else ""
        write_private(path, f"""
api_addr = "{self.address}"
cluster_addr = "https://{cluster}"
storage "raft" {{
  path = "{self.folder}/data"
  node_id = "{self.name}"
  performance_multiplier = 1
  {join}
}}
listener "tcp" {{
  address = "127.0.0.1:{self.port}"
  cluster_address = "{cluster}"
  tls_cert_file = "{self.folder}/tls.pem"
  tls_key_file = "{self.folder}/tls.key"
}}
{self._product_config((self.first or self).audit_log)}
""")
        self.ids.give(path, self.uid, 0o600)

    def join(self):
        """Starts it and unseals it, as a standby or as the leader."""
        self.launch()
        self.unseal()

    def unseal(self):
        """One that has just joined takes the key only after it has the cluster's data."""
        key = {"key": self._key("unseal-key")}

        def is_unsealed():
            try:
                return self._anybody().write("sys/unseal", key)["sealed"] is False
            except (OSError, provision.VaultError):
                return False
        self.process.wait_for(f"{self.name} to be unsealed", is_unsealed)

    def seal(self):
        """Vault refuses to seal a standby. Restarting the standby has the same effect."""
        if is_vault() and not self.is_leader():
            self.stop()
            self.launch()
            self._wait_for_answer(self._anybody())
        else:
            super().seal()

    def _anybody(self):
        return provision.Vault(self.address, self.ca_file)

    def is_leader(self):
        """By its own word; one that was stopped and goes on may be wrong about it."""
        try:
            return self._anybody().raw("GET", "sys/health")[0] == 200
        except OSError:
            return False

    def is_serving(self):
        """Only the leader can refuse a lookup, so a 403 shows that this node reaches it."""
        try:
            return provision.Vault(self.address, self.ca_file, timeout=2).raw("POST", "auth/token/lookup-self")[0] == 403
        except OSError:
            return False

    def hang(self):
        self.hung = True
        self.process.send(signal.SIGSTOP)

    def go_on(self):
        """hung stays: until it is restarted nobody can rely on it."""
        self.process.send(signal.SIGCONT)

    def launch(self):
        self.hung = False
        super().launch()


class Raft:
    """Three nodes."""

    def __init__(self, scratch):
        first = Node(scratch, 1)
        self.nodes = [first, Node(scratch, 2, first), Node(scratch, 3, first)]
        first.start()
        for node in self.nodes[1:]:
            node.join()
        self.wait_voters()

    def wait_voters(self):
        """Until then one node alone decides who leads."""
        def voters():
            answer = self.leader().vault().read("sys/storage/raft/configuration")
            return sum(server["voter"] for server in answer["data"]["config"]["servers"])
        wait_until("three voters", lambda: voters() == 3, 60, step=0.5)

    def leader(self, among=None):
        return wait_until("a leader", lambda: next((n for n in among or self.nodes if n.is_leader()), None))

    def others(self, node):
        return [other for other in self.nodes if other is not node]

    def followers(self):
        return self.others(self.leader())

    def heal(self):
        """All three are members again, whatever a test did. One that hung is killed: if it went on, it would believe to lead."""
        for node in self.nodes:
            if node.process and node.hung:
                node.stop(signal.SIGKILL)
            if not node.process:
                node.join()
            else:
                node.unseal()
        self.wait_voters()

    def stop(self):
        for node in reversed(self.nodes):
            node.stop(signal.SIGKILL)


class Way:
    """How the agent reaches the cluster; to provision it, the leader is asked."""

    def __init__(self, raft, address):
        self.raft, self.address = raft, address
        first = raft.nodes[0]
        self.ca_file, self.audit_entries = first.ca_file, first.audit_entries

    def vault(self):
        return self.raft.leader().vault()


def haproxy_program():
    """What is installed, or what make test-cluster has unpacked."""
    return shutil.which("haproxy") or os.path.join(TOP, "build/cluster/haproxy/usr/sbin/haproxy")


class HaProxy:
    """A load balancer that passes TLS on to any node that is unsealed: docs/DEPLOYMENT.md shows the same lines."""

    def __init__(self, scratch, raft):
        port = free_port()
        self.address = f"https://127.0.0.1:{port}"
        config = os.path.join(scratch.root, f"haproxy-{port}.cfg")
        servers = "\n".join(f"  server {node.name} 127.0.0.1:{node.port}" for node in raft.nodes)
        write_private(config, f"""
defaults
  mode tcp
  timeout connect 1s
  timeout check 1s
  timeout client 5m
  timeout server 5m
  retries 3
  option redispatch 1
listen vault
  bind 127.0.0.1:{port}
  option httpchk
  http-check send meth GET uri /v1/sys/health?standbyok=true
  http-check expect status 200
  default-server check check-ssl verify none inter 500ms fall 2 rise 2 on-marked-down shutdown-sessions
{servers}
""")
        log = os.path.join(scratch.root, f"haproxy-{port}.log")
        self.process = Process("haproxy", [*scratch.ids.prefix(os.geteuid()), haproxy_program(), "-db", "-f", config], log)

    def stop(self):
        self.process.stop(signal.SIGKILL)
