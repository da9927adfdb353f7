"""A MariaDB Galera cluster of real nodes on loopback, and what a test does to one of them."""

import concurrent.futures
import contextlib
import glob
import os
import shutil
import signal

from servers import TOP

# stand.py makes the modules of compose/ importable: it stands first.
import stand  # noqa: E402,F401
from servers import Failed, MariaDb, free_port, wait_until, write_private

PROVIDER = "/usr/lib/galera/libgalera_smm.so"


def scripts_folder(scratch, uid):
    """Return: where uid finds the scripts by which a node gets the data of another."""
    installed = shutil.which("wsrep_sst_rsync")
    folder = os.path.dirname(installed) if installed else os.path.join(TOP, "build/cluster/mariadb-server/usr/bin")
    copies = [scratch.program(path, uid) for path in sorted(glob.glob(os.path.join(folder, "wsrep_sst_*")))]
    if not copies:
        raise Failed("the scripts wsrep_sst_* are missing; run: make test-cluster")
    return os.path.dirname(copies[0])


class Node(MariaDb):
    """One node. The first makes the cluster; the others begin empty and get its data, root's password among it."""

    def __init__(self, scratch, number, first=None):
        self.first = first
        super().__init__(scratch, f"galera{number}")
        self.path = f"{scripts_folder(scratch, self.uid)}:{self.path}"
        self.group = f"127.0.0.1:{free_port()}"
        self.transfer = f"127.0.0.1:{free_port()}"
        self.catch_up = f"127.0.0.1:{free_port()}"
        if first:
            with open(first.client_config, encoding="utf-8") as f:
                write_private(self.client_config, f.read().replace(first.socket, self.socket))

    def _install(self):
        if self.first:
            self.make_empty()
        else:
            super()._install()

    def make_empty(self):
        """It is to get all data anew."""
        shutil.rmtree(self.data, ignore_errors=True)
        os.mkdir(self.data)
        self.ids.give(self.data, self.uid, 0o700)

    @property
    def address(self):
        return f"127.0.0.1:{self.port}"

    def join(self, others, donor=""):
        """Starts it and waits until it has all that the others have; without others it makes a cluster."""
        self.options = [
            "--binlog-format=ROW", "--default-storage-engine=InnoDB", "--innodb-autoinc-lock-mode=2", "--wsrep-on=ON",
            f"--wsrep-provider={PROVIDER}", "--wsrep-cluster-name=notes", f"--wsrep-node-name={self.name}",
            f"--wsrep-node-address={self.group}", f"--wsrep-node-incoming-address={self.address}",
            "--wsrep-sst-method=rsync", f"--wsrep-sst-receive-address={self.transfer}", f"--wsrep-sst-donor={donor}",
            f"--wsrep-provider-options=gmcast.listen_addr=tcp://{self.group};ist.recv_addr={self.catch_up};gcache.size=64M",
            "--wsrep-cluster-address=gcomm://" + ",".join(node.group for node in others)]
        # What the init file does is done once for all nodes.
        self.options += ["--init-file="] if others else ["--wsrep-new-cluster"]
        self.start()
        self.wait_synced()

    def status(self, name):
        return self.sql(f"SHOW GLOBAL STATUS LIKE 'wsrep_{name}'")[0][1]

    def wait_synced(self, seconds=60):
        self.process.wait_for(f"{self.name} to be synced", lambda: self.status("local_state_comment") == "Synced", seconds)

    def set(self, variable, value):
        self.sql(f"SET GLOBAL {variable} = {value}")

    def isolate(self, yes):
        """Cuts it off from the others: after some seconds it has no quorum."""
        self.set("wsrep_provider_options", f"'gmcast.isolate={int(yes)}'")

    @contextlib.contextmanager
    def meanwhile(self, text):
        """Runs statements beside the block, and waits for their end."""
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            done = pool.submit(self.sql, text)
            yield
            done.result()

    def lag(self, seconds):
        """For so long it reads, and takes in nothing that the others commit."""
        return self.meanwhile(f"FLUSH TABLES WITH READ LOCK; SELECT SLEEP({seconds})")

    def hang(self):
        self.process.send(signal.SIGSTOP)

    def go_on(self):
        self.process.send(signal.SIGCONT)


class Galera:
    """Three nodes."""

    def __init__(self, scratch):
        first = Node(scratch, 1)
        self.nodes = [first, Node(scratch, 2, first), Node(scratch, 3, first)]
        for number, node in enumerate(self.nodes):
            node.join(self.nodes[:number])

    def others(self, node):
        return [other for other in self.nodes if other is not node]

    def heal(self):
        """All three are members again, whatever a test did."""
        for node in self.nodes:
            if node.process and node.process.running():
                node.go_on()
                node.isolate(False)
        for node in self.nodes:
            if not node.process or not node.process.running():
                node.join(self.others(node))
        wait_until("three members", lambda: all(node.status("cluster_size") == "3" for node in self.nodes), 60)
        for node in self.nodes:
            node.wait_synced()

    def hosts(self):
        """Return: the list that notesd is given."""
        return ",".join(node.address for node in self.nodes)

    def stop(self):
        for node in self.nodes:
            if node.process:
                node.go_on()
        for node in reversed(self.nodes):
            node.stop(signal.SIGKILL)
