"""A one-node Kubernetes cluster inside sandbox.sh: etcd, the control plane, containerd, the kubelet and kube-proxy."""

import contextlib
import http.client
import json
import os
import ssl
from pathlib import Path

from backends import NODE, Failed, files_with_a_token, run, start, wait_until

SERVICES, PODS = "10.96.0.0/24", "10.77.0.0/24"
API = f"https://{NODE}:6443"
RUNTIME = "/run/kubernetes/containerd.sock"
# With protectKernelDefaults, the kubelet writes no sysctl but insists on these values. It is shown plain files that have them.
SYSCTLS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
           "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}


def container_status(pod, name):
    statuses = pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])
    return next((status for status in statuses if status["name"] == name), {})


def is_ready(pod):
    return any(c["type"] == "Ready" and c["status"] == "True" for c in pod["status"].get("conditions", []))


class Cluster:
    def __init__(self, backends):
        self.directory, self.authority = Path("/run/kubernetes"), backends.authority
        self.directory.mkdir()
        self.admin = self.authority.issue(self.directory / "admin", "/O=system:masters/CN=admin")
        self.tls = ssl.create_default_context(cafile=self.authority.file)
        self.tls.load_cert_chain(*self.admin)
        self.kubeconfig = self._write("kubeconfig", {
            "current-context": "test", "contexts": [{"name": "test", "context": {"cluster": "test", "user": "admin"}}],
            "clusters": [{"name": "test", "cluster": {"server": API, "certificate-authority": self.authority.file}}],
            "users": [{"name": "admin", "user": {"client-certificate": self.admin[0], "client-key": self.admin[1]}}]})
        self._start_containerd()
        self._start_control_plane()
        self._start_node()
        self._enable_vault_login(backends.vault)

    def _write(self, name, content):
        path = self.directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(content if isinstance(content, str) else json.dumps(content), encoding="utf-8")
        return path

    def _start_containerd(self):
        addresses = {"type": "host-local", "ranges": [[{"subnet": PODS, "rangeStart": "10.77.0.10", "gateway": NODE}]],
                     "routes": [{"dst": SERVICES}]}
        self._write("cni/pods.conflist", {"cniVersion": "1.0.0", "name": "pods",
                                          "plugins": [{"type": "bridge", "bridge": "node0", "ipam": addresses}]})
        unused = ["io.containerd.internal.v1.opt",
                  *(f"io.containerd.snapshotter.v1.{n}" for n in ("aufs", "btrfs", "devmapper", "zfs"))]
        containerd = start("containerd", "--config", self._write("containerd.toml", f"""
version = 2
disabled_plugins = {json.dumps(unused)}
grpc.address = "{RUNTIME}"
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "leasekeeper/pause:test"
restrict_oom_score_adj = true
disable_apparmor = true
cni = {{ bin_dir = "/usr/lib/cni", conf_dir = "{self.directory}/cni" }}
"""))
        containerd.wait_for("containerd's socket", lambda: os.path.exists(RUNTIME), 60)
        self.ctr("images", "import", os.environ["IMAGES"])

    def _start_control_plane(self):
        key = self.directory / "service-accounts.key"
        run("openssl", "genrsa", "-out", key, "2048")
        certificate, certificate_key = self.authority.issue(self.directory / "api", "/CN=kubernetes", f"IP:{NODE}")
        start("etcd", f"--data-dir={self.directory}/etcd", "--listen-client-urls=http://127.0.0.1:2379",
              "--advertise-client-urls=http://127.0.0.1:2379", "--listen-peer-urls=http://127.0.0.1:2380")
        api = start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--advertise-address={NODE}",
                    "--authorization-mode=RBAC", f"--service-cluster-ip-range={SERVICES}", f"--client-ca-file={self.authority.file}",
                    f"--tls-cert-file={certificate}", f"--tls-private-key-file={certificate_key}",
                    f"--service-account-issuer={API}", f"--service-account-key-file={key}",
                    f"--service-account-signing-key-file={key}", "--kubelet-preferred-address-types=InternalIP",
                    f"--kubelet-client-certificate={self.admin[0]}", f"--kubelet-client-key={self.admin[1]}")

        def api_is_ready():
            with contextlib.suppress(OSError):
                return self._request("GET", "/readyz")[0] == 200
        wait_until("the API server", lambda: not api.running() or api_is_ready(), 240, 0.5)
        assert api.running(), api.tail()
        common = (f"--kubeconfig={self.kubeconfig}", "--leader-elect=false", "--secure-port=0")
        start("kube-controller-manager", *common, f"--root-ca-file={self.authority.file}", f"--service-account-private-key-file={key}")
        start("kube-scheduler", *common)

    @staticmethod
    def _make_cgroup(name):
        top = Path("/sys/fs/cgroup")
        if (top / "cgroup.controllers").exists():
            (top / name).mkdir(exist_ok=True)
            return
        for hierarchy in filter(os.path.ismount, top.iterdir()):
            (hierarchy / name).mkdir(exist_ok=True)
        for setting in ("cpuset.cpus", "cpuset.mems"):
            (top / "cpuset" / name / setting).write_bytes((top / "cpuset" / setting).read_bytes())

    def _start_node(self):
        self._make_cgroup(os.environ["CGROUP"])
        for name, value in SYSCTLS.items():
            run("mount", "--bind", self._write(f"sysctls/{os.path.basename(name)}", f"{value}\n"), f"/proc/sys/{name}")
        config = self._write("kubelet.json", {
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
            "containerRuntimeEndpoint": f"unix://{RUNTIME}", "clusterDNS": [NODE], "clusterDomain": "cluster.local",
            "authentication": {"x509": {"clientCAFile": self.authority.file}, "webhook": {"enabled": False}},
            "authorization": {"mode": "AlwaysAllow"}, "volumePluginDir": "/var/lib/kubelet/volume-plugins",
            "cgroupDriver": "cgroupfs", "cgroupRoot": f"/{os.environ['CGROUP']}", "failCgroupV1": False, "failSwapOn": False,
            "protectKernelDefaults": True, "oomScoreAdj": 0, "maxOpenFiles": 0, "makeIPTablesUtilChains": False,
            "imageGCHighThresholdPercent": 100, "evictionHard": {"memory.available": "10Mi"}, "syncFrequency": "10s"})
        kubelet = start("kubelet", f"--config={config}", f"--kubeconfig={self.kubeconfig}", f"--node-ip={NODE}")
        wait_until("the node", lambda: not kubelet.running() or any(map(is_ready, self.get("/api/v1/nodes")["items"])), 180, 0.5)
        assert kubelet.running(), kubelet.tail()
        run("ip", "route", "add", SERVICES, "dev", "node0")
        # The zeros keep kube-proxy from changing the machine's connection tracking.
        start("kube-proxy", f"--kubeconfig={self.kubeconfig}", "--proxy-mode=iptables", f"--cluster-cidr={PODS}", "--oom-score-adj=0",
              "--conntrack-max-per-core=0", "--conntrack-tcp-timeout-established=0", "--conntrack-tcp-timeout-close-wait=0")

    def _enable_vault_login(self, vault):
        self.kubectl("create", "serviceaccount", "vault")
        self.kubectl("create", "clusterrolebinding", "vault", "--clusterrole=system:auth-delegator", "--serviceaccount=default:vault")
        vault.write("sys/auth/kubernetes", {"type": "kubernetes"})
        vault.write("auth/kubernetes/config", {
            "kubernetes_host": API, "kubernetes_ca_cert": self.authority.pem, "disable_local_ca_jwt": True,
            "token_reviewer_jwt": self.kubectl("create", "token", "vault", "--duration=6h").strip()})

    def _request(self, method, path):
        with contextlib.closing(http.client.HTTPSConnection(NODE, 6443, timeout=60, context=self.tls)) as connection:
            connection.request(method, path)
            response = connection.getresponse()
            return response.status, response.read().decode()

    def get(self, path):
        """Read from the API directly, because polling with kubectl takes a lot of CPU time."""
        status, text = self._request("GET", path)
        if status != 200:
            raise Failed(f"GET {path}: {status} {text}")
        return json.loads(text)

    def kubectl(self, *words, stdin=None):
        return run("kubectl", f"--kubeconfig={self.kubeconfig}", *words, stdin=stdin)

    def ctr(self, *words):
        return run("ctr", "--address", RUNTIME, "--namespace", "k8s.io", *words)

    def pods(self, namespace):
        return self.get(f"/api/v1/namespaces/{namespace}/pods")["items"]

    def refresh(self, pod):
        return self.get(self._path(pod))

    @staticmethod
    def _path(pod):
        return "/api/v1/namespaces/{namespace}/pods/{name}".format(**pod["metadata"])

    def delete(self, pod):
        """Return when the pod is gone."""
        assert self._request("DELETE", self._path(pod))[0] == 200
        wait_until("the pod to be gone", lambda: self._request("GET", self._path(pod))[0] == 404, 90, 0.05)

    def log(self, pod, container):
        return self._request("GET", f"{self._path(pod)}/log?container={container}")[1]

    def shell(self, pod, container, script):
        metadata = pod["metadata"]
        return self.kubectl("exec", "-n", metadata["namespace"], metadata["name"], "-c", container, "--", "sh", "-c", script)

    def files_with_a_token(self, pod, container):
        """Search the container's volumes and /dev/shm as root, so that the result does not depend on the container's user."""
        pid = self._pid(pod, container)
        mounts = next(c for c in pod["spec"]["initContainers"] + pod["spec"]["containers"] if c["name"] == container)["volumeMounts"]
        root = f"/proc/{pid}/root"
        paths = [root + path.replace("/var/run/", "/run/") for path in ("/dev/shm", *(mount["mountPath"] for mount in mounts))]
        return files_with_a_token(paths)

    def _pid(self, pod, container):
        wanted = container_status(self.refresh(pod), container)["containerID"].removeprefix("containerd://")
        return next(int(line.split()[1]) for line in self.ctr("tasks", "list").splitlines() if line.startswith(wanted))

    def restart(self, pod, container, signal_number):
        """Send a signal to the container, and return when the kubelet has started it again and the pod is ready."""
        count = container_status(self.refresh(pod), container)["restartCount"]
        os.kill(self._pid(pod, container), signal_number)

        def is_back():
            now = self.refresh(pod)
            status = container_status(now, container)
            return status["restartCount"] > count and status["ready"] and is_ready(now)
        wait_until(f"{container} to run again", is_back, 120, 0.3)

    def describe(self, namespace):
        """Print what explains a failure. pytest shows it only then."""
        for pod in self.pods(namespace):
            for container in pod["spec"]["initContainers"] + pod["spec"]["containers"]:
                print("---", pod["metadata"]["name"], container["name"])
                print(*self.log(pod, container["name"]).splitlines()[-25:], sep="\n")
        print(*self.warnings(namespace), sep="\n")

    def warnings(self, namespace):
        events = self.get(f"/api/v1/namespaces/{namespace}/events?fieldSelector=type=Warning")["items"]
        return [f"{event['involvedObject']['name']}: {event['reason']}: {event['message']}" for event in events]
