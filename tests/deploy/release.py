"""A release of Debian in a container, in it a fresh clone of this tree, and the package as it is built there."""

import collections
import glob
import os
import platform
import shutil
import subprocess
import sys
import tempfile

from box import INSTALL, SUITE, TOP, has_image, install_on_host, locked, run
from servers import Failed

STACK = os.path.join(TOP, "compose", "stack.py")
# The tests mount file systems, set the clocks of time namespaces, inspect the daemons and pin them to a processor.
# /run is a tmpfs, as under systemd. The scratch directories are in /dev/shm, and the tests run programs from them.
PRIVILEGES = ["--tmpfs", "/run:exec", "--tmpfs", "/dev/shm:exec,size=8g,mode=1777",
              *(f"--cap-add={name}" for name in ("SYS_ADMIN", "SYS_TIME", "SYS_PTRACE", "SYS_NICE")),
              "--security-opt", "seccomp=unconfined", "--security-opt", "apparmor=unconfined"]
FLAGS = ["--init", "--network", "host", *PRIVILEGES]
Packages = collections.namedtuple("Packages", "app agent")


def base_image(suite):
    """Return the base image of that suite, and build it if it is missing. Every use of the engine begins here."""
    engine = os.environ.get("DEPLOY_DOCKER_HOST")
    if not engine or engine != os.environ.get("DOCKER_HOST"):
        raise Failed("no Docker Engine was chosen for the tests; run them with make, or under tests/deploy/with-engine.sh")
    name = f"leasekeeper-base:{suite}"
    with locked(f"base-{suite}"):
        if not has_image(name):
            run(sys.executable, "-B", STACK, "base-image", env={**os.environ, "SUITE": suite})
    return name


def as_this_machine():
    """Return: flags by which pip reaches its registry as it does here, with this machine's settings and authorities."""
    flags = []
    for path in ("/etc/pip.conf", "/usr/local/share/ca-certificates"):
        if os.path.exists(path):
            flags += ["-v", f"{path}:{path}:ro"]
    for name in os.environ:
        if name.startswith("PIP_") or name.lower() in ("http_proxy", "https_proxy", "no_proxy"):
            flags += ["-e", name]
    return flags


def end(name):
    """Ends a container, if it is there."""
    subprocess.run(["docker", "rm", "-f", "-v", name], capture_output=True, check=False)


def run_in_clone(suite, command, log_dir, result, name):
    """
    Runs the command as root in a container of that suite and name, in a clone of this tree. What it says goes to log_dir/log;
    what it leaves in the clone's folder `result` is copied there too. Return: (exit code, what it said).
    """
    image = base_image(suite)
    shutil.rmtree(log_dir, ignore_errors=True)
    os.makedirs(log_dir)
    log = os.path.join(log_dir, "log")
    with tempfile.TemporaryDirectory(prefix=f"{suite}.", dir=os.path.join(TOP, "build", "deploy")) as tree:
        run("git", "clone", "-q", TOP, tree)
        os.chmod(tree, 0o755)
        command = f"update-ca-certificates >/dev/null 2>&1; apt-get update -qq && cd /tree && {command}"
        try:
            with open(log, "w", encoding="utf-8") as f:
                code = subprocess.run(["docker", "run", "--name", name, "--pull", "never", *FLAGS, *as_this_machine(), "-v",
                                       f"{tree}:/tree", image, "/bin/sh", "-c", command],
                                      stdout=f, stderr=f, check=False, timeout=5400).returncode
        finally:
            end(name)
            if os.path.isdir(os.path.join(tree, result)):
                shutil.copytree(os.path.join(tree, result), log_dir, dirs_exist_ok=True)
    with open(log, encoding="utf-8", errors="replace") as f:
        return code, f.read().rstrip()


def packages_in(folder):
    return Packages(*(glob.glob(os.path.join(folder, f"{name}_*.deb"))[0] for name in ("leasekeeper", "leasekeeper-agent")))


def build_debs():
    """Return: the packages of this tree, built here or, for another release, there; or those in the directory DEB."""
    if os.environ.get("DEB"):
        return packages_in(os.environ["DEB"])
    if SUITE == platform.freedesktop_os_release().get("VERSION_CODENAME"):
        install_on_host("debhelper", "dpkg-dev", "lintian")
        run("make", "--no-print-directory", "-C", TOP, "deb", env={**os.environ, "DPKG_DEB_COMPRESSOR_LEVEL": "0"})
        return packages_in(os.path.join(TOP, "build", "deb"))
    folder = os.path.join(TOP, "build", "deploy", f"deb-{SUITE}")
    tools = f"{INSTALL} make git dpkg-dev lintian && apt-get build-dep -y -qq --no-install-recommends ./systemd"
    code, said = run_in_clone(SUITE, f"({tools}) >/dev/null 2>&1 && make deb", folder, "build/deb", f"leasekeeper-deb-{os.getpid()}")
    if code:
        raise Failed(f"make deb on Debian {SUITE}: {said[-3000:]}")
    return packages_in(folder)
