"""`make demo` and `make test` of the last commit on three kinds of machine, each a new container without micromamba."""

import contextlib
import fnmatch
import os
import re
import shlex
import shutil
import ssl
import subprocess
from pathlib import Path

import pytest

from box import TOP, run
from release import PRIVILEGES, as_this_machine, base_image, end
from suites import COUNTS, FAILURE, SKIP, read_skip_patterns

HERE = Path(__file__).parent
DEMO = "demo DEMO_SECONDS=20"
# What the python3-* packages of tests/lib/install/deps.sh supply. pytest and SQLAlchemy are the releases of Ubuntu 24.04.
PYTHON = ["python=3.12", "pytest=7.4", "pytest-xdist", "pytest-timeout", "sqlalchemy=1.4", "pymysql", "mysqlclient", "botocore",
          "cryptography"]
# Only the library and its headers leave the prefix, so that OpenSSL remains the system's.
IMITATE_UBUNTU = """
tests/lib/install/deps.sh test packages
ln -sf /opt/python/bin/python3.12 /usr/bin/python3
mkdir -p /usr/local/lib/pkgconfig
cp -a /opt/mysql/include/mysql /usr/local/include/
cp -a /opt/mysql/lib/libmysqlclient.so* /usr/local/lib/
sed 's|^prefix=.*|prefix=/usr/local|' /opt/mysql/lib/pkgconfig/mysqlclient.pc >/usr/local/lib/pkgconfig/mysqlclient.pc
ldconfig
"""
PREPARE_LAPTOP = """
useradd --uid 1000 --home-dir /srv/alice alice
chown -R alice: /srv/alice
chmod -R go= /srv/alice
apt-get update
apt-get install -y make sudo
rm -r /var/lib/apt/lists/*
echo 'alice ALL=NOPASSWD: ALL' >/etc/sudoers.d/alice
"""
# pytest keeps a directory for each user, which cannot be in another user's way. /run/mount belongs to mount(8).
LIST_SHARED_FILES = "find /tmp /var/tmp /dev/shm /run -mindepth 1 -maxdepth 1 ! -name 'pytest-of-*' ! -path /run/mount"


class Host:
    """One container. Its logs go to build/test-logs/hosts/SETUP."""

    def __init__(self, setup, directory):
        self.setup, self.directory = setup, directory
        self.name = f"leasekeeper-{setup}-{os.getpid()}"
        self.logs = Path(TOP, "build/test-logs/hosts", setup)
        shutil.rmtree(self.logs, ignore_errors=True)
        self.logs.mkdir(parents=True)
        bundle = ssl.get_default_verify_paths().cafile
        self.flags = ["--name", self.name, "--pull", "never", *as_this_machine(), "-v", f"{bundle}:/etc/host-ca.crt:ro",
                      "-e", "PIP_CERT=/etc/host-ca.crt"]

    def start(self, suite, archive, *flags):
        """Process 1 reaps no orphans, as in many CI services."""
        run("docker", "run", "--detach", *self.flags, "-v", f"{archive}:/source.tar:ro", *flags, base_image(suite), "sleep", "7200")
        run("docker", "exec", self.name, "mkdir", "-p", self.directory)

    def shell(self, script, user="root", umask="022"):
        """Return the command that runs a script in the checkout."""
        return ["docker", "exec", "--user", user, "--workdir", self.directory, self.name, "sh", "-ec", f"umask {umask}; {script}"]

    def logged(self, name, command, cwd=None):
        log = self.logs / f"{name}.log"
        with log.open("w") as file:
            status = subprocess.run(command, cwd=cwd, stdin=subprocess.DEVNULL, stdout=file, stderr=file, check=False).returncode
        return status, log.read_text(errors="replace")

    def check_demo(self, command, cwd=None):
        status, output = self.logged("make-demo", command, cwd)
        assert status == 0 and re.search(r"\b[1-9]\d* requests, 0 failed", output), output[-4000:]

    def check_test(self, capsys, command, cwd=None):
        status, output = self.logged("make-test", command, cwd)
        counts = COUNTS.search(output)
        assert counts, output[-4000:]
        with capsys.disabled():
            print(f"\n{self.setup}: {counts[0]}")
        run("docker", "cp", f"{self.name}:{self.directory}/build/test-logs/.", str(self.logs))
        assert status == 0, f"see {self.logs}:\n" + "\n".join(FAILURE.findall(output))
        skips = [skip for log in self.logs.glob("test/*.log") for skip in SKIP.findall(log.read_text(errors="replace"))]
        assert len(skips) == int(counts[3])
        patterns = read_skip_patterns(HERE / "skips-common.txt") + read_skip_patterns(HERE / f"skips-{self.setup}.txt")
        unexpected = [skip for skip in skips if not any(fnmatch.fnmatchcase(skip, pattern) for pattern in patterns)]
        assert not unexpected, f"these skips are not in skips-{self.setup}.txt:\n" + "\n".join(unexpected)

    @contextlib.contextmanager
    def leaving_nothing_outside_build(self):
        listing = self.shell(f"{LIST_SHARED_FILES}; find . -path ./build -prune -o -print")
        before = set(run(*listing).splitlines())
        yield
        left = sorted(set(run(*listing).splitlines()) - before)
        assert not left, "\n".join(left)

    def close(self):
        end(self.name)


@pytest.fixture
def archive(tmp_path):
    path = tmp_path / "source.tar"
    run("git", "-C", TOP, "archive", "--output", str(path), "HEAD")
    path.chmod(0o644)
    return path


def conda_mount(directory, name, *packages):
    """Install packages from conda-forge on this machine. Return the flags that mount them as /opt/NAME."""
    run("micromamba", "create", "--yes", "--root-prefix", f"{TOP}/build/conda", "--prefix", str(directory / name), "--relocate-prefix",
        f"/opt/{name}", "--override-channels", "--channel", "conda-forge", *packages, umask=0o022)
    return ["-v", f"{directory / name}:/opt/{name}"]


def test_root_in_a_default_container(archive, tmp_path, capsys):
    """The README's line runs in a checkout that is private to an ordinary user. The container stays until its logs are copied."""
    checkout = tmp_path / "my checkout"
    checkout.mkdir(mode=0o700)
    run("tar", "-C", str(checkout), "--no-same-permissions", "-xf", str(archive), umask=0o077)
    run("chown", "-R", "1000:1000", str(checkout))
    before = {path: path.lstat().st_ctime_ns for path in checkout.rglob("*")}
    (line,) = re.findall(r"docker run --rm .* debian:12 [^`#\n]+", (checkout / "README.md").read_text())
    with contextlib.closing(Host("container", "/leasekeeper")) as host:
        line = line.replace("debian:12", base_image("bookworm")).replace("--rm", shlex.join(host.flags))
        host.check_test(capsys, ["sh", "-c", line], checkout)
        host.close()  # In a new container, the demo has only the packages that it installs itself.
        host.check_demo(["sh", "-c", f"{line} {DEMO}"], checkout)
    assert {path: path.lstat().st_ctime_ns for path in checkout.rglob("*")} == before


def test_ordinary_user_on_a_debian_13_laptop(archive, capsys):
    with contextlib.closing(Host("laptop", "/srv/alice/my projects/leasekeeper")) as host:
        def as_user(script):
            return host.shell(f"export PATH=/usr/local/bin:/usr/bin:/bin; {script}", "alice", "077")

        host.start("trixie", archive, "--shm-size", "4g")
        run(*host.shell(PREPARE_LAPTOP))
        run(*as_user("tar -xf /source.tar"))
        status, output = host.logged("first-try", as_user("make test"))
        commands = re.findall(r"please run: (sudo .*)", output)
        assert status != 0 and len(commands) == 1, output
        run(*as_user(commands[0]))
        run(*host.shell("rm /etc/sudoers.d/alice"))
        with host.leaving_nothing_outside_build():
            host.check_test(capsys, as_user("make test"))
            host.check_demo(as_user(f"make {DEMO}"))


def test_python_and_mysql_library_of_ubuntu(archive, tmp_path, capsys):
    """Root has its usual privileges here, so that the tests which the other setups skip also run with these versions."""
    mounts = conda_mount(tmp_path, "python", *PYTHON)
    mounts += conda_mount(tmp_path, "mysql", "--no-deps", "mysql-devel=8.0", "mysql-libs=8.0")
    with contextlib.closing(Host("ubuntu", "/srv/leasekeeper")) as host:
        host.start("bookworm", archive, *PRIVILEGES, "--cap-add=NET_ADMIN", *mounts)
        run(*host.shell("chmod 0700 ..; tar --no-same-permissions -xf /source.tar" + IMITATE_UBUNTU))
        with host.leaving_nothing_outside_build():
            host.check_test(capsys, host.shell("make test"))
            host.check_demo(host.shell(f"make {DEMO}"))
        assert run(*host.shell("/usr/bin/python3 --version; build/clients/bin/python --version")).count("Python 3.12.") == 2
        assert "libmysqlclient.so.21 => /usr/local/lib/" in run(*host.shell("ldd build/notesd"))
