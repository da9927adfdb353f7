"""Root directories in which the static programs run: Debian's minimal system, BusyBox alone, or nothing at all."""

import re
import shutil
import subprocess
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]
BUILD = TOP / "build/static"
VERSION = re.findall(r"^VERSION := (.*)", (TOP / "Makefile").read_text(), re.M)[0]
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# What every running system has. The namespaces end the mounts, and any process that is left, together with the command.
ENTER = """root=$1 user=$2; shift 2; mkdir -p "$root/proc" "$root/dev" "$root/run"
mount -t proc proc "$root/proc"; mount -t tmpfs -o mode=755 tmpfs "$root/run"; mount -t tmpfs -o mode=755 tmpfs "$root/dev"
mkdir -m 1777 "$root/dev/shm"
for name in null urandom; do : >"$root/dev/$name"; mount --bind "/dev/$name" "$root/dev/$name"; done
exec chroot --userspec="$user:$user" "$root" "$@"
"""


def run(*command: str | Path, env: dict[str, str] | None = None, seconds: int = 300) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, timeout=seconds)


def output(done: subprocess.CompletedProcess[str]) -> str:
    """Return the standard output of a command that must have succeeded."""
    assert done.returncode == 0, f"{done.args} exited with {done.returncode}:\n{done.stdout[-3000:]}{done.stderr[-3000:]}"
    return done.stdout


def tarball(arch: str = "amd64") -> Path:
    return BUILD / arch / f"leasekeeper-{VERSION}-linux-{arch}.tar.gz"


def debian_system() -> Path:
    """Return a directory with Debian 12's minimal system, which has neither systemd nor CA certificates. Later runs reuse it."""
    path, partial = BUILD / "debian", BUILD / "debian.partial"
    if not path.exists():
        shutil.rmtree(partial, ignore_errors=True)
        (partial / "etc/dpkg/dpkg.cfg.d").mkdir(parents=True)
        (partial / "etc/dpkg/dpkg.cfg.d/unsafe-io").write_text("force-unsafe-io\n")
        output(run("unshare", "--mount", "debootstrap", "--variant=minbase", "bookworm", partial, seconds=1500))
        for package in partial.glob("var/cache/apt/archives/*.deb"):
            package.unlink()
        partial.rename(path)
    return path


def busybox() -> Path:
    """Return a static BusyBox. Its package is only unpacked, because it conflicts with the dynamic one."""
    directory = BUILD / "busybox"
    if not (directory / "bin/busybox").exists():
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        output(run("sh", "-ec", 'cd "$0"; apt-get download busybox-static || { apt-get update; apt-get download busybox-static; }; '
                                "dpkg-deb -x ./*.deb .", directory))
    return directory / "bin/busybox"


class Root:
    def __init__(self, path: Path):
        self.path = path
        path.mkdir()
        path.chmod(0o755)

    def at(self, name: str) -> Path:
        return self.path / name.lstrip("/")

    def write(self, name: str, text: str) -> None:
        self.at(name).parent.mkdir(parents=True, exist_ok=True)
        self.at(name).write_text(text)

    def copy(self, source: str | Path, name: str) -> None:
        self.at(name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, self.at(name))

    def add_debian(self) -> None:
        output(run("cp", "-a", f"{debian_system()}/.", self.path))

    def add_busybox(self) -> None:
        self.copy(busybox(), "/bin/busybox")
        for applet in set(output(run(busybox(), "--list")).split()) - {"busybox"}:
            self.at(f"/bin/{applet}").symlink_to("busybox")

    def bare(self, *command: str, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a program without /proc and /dev."""
        return run("chroot", self.path, *command, env={"PATH": PATH, **variables})

    def sh(self, script: str, user: int = 0, seconds: int = 300, **variables: str) -> subprocess.CompletedProcess[str]:
        """Run a script in the root's own shell, with /proc, /dev and /run."""
        return run("unshare", "--mount", "--pid", "--kill-child", "sh", "-ec", ENTER, "enter", self.path, str(user),
                   "/bin/sh", "-ec", script, env={"PATH": PATH, **variables}, seconds=seconds)
