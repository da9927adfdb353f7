"""Follows a tutorial without systemd, on an empty Vault, so that its mounts, roles and tables have the names that the manual uses."""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess

import plain_shell
from manual import check_step, empty_servers, has_rotated, replace_all
from servers import TOP, Process, free_port, wait_until

# There is no service manager and only one user here. Reader.systemctl() starts the daemons.
WITHOUT_SYSTEMD = """
systemd-creds() { (umask 077; cat >"$HOME/secret-id"); }
runuser() { shift 3; "$@"; }
useradd() { :; }
usermod() { :; }
"""
# systemd's directory is read-only, so the agent leaves this file. Here it is on a writable tmpfs, where that takes a setting.
CREDENTIAL = 'secret_id_file_path = "/run/credentials/leasekeeperd.service/secret-id"'


def install_into(path):
    subprocess.run(["make", "install", f"PREFIX={path}"], cwd=TOP, check=True, stdout=subprocess.DEVNULL)
    return path


class Reader:
    """A shell that has only the installed files, the vault command and the mysql command."""

    def __init__(self, home, prefix, server, variables):
        self.home, self.prefix, self.server, self.daemons = home, prefix, server, {}
        self.ports = {port: free_port() for port in ("5000", "5443", "8271")}
        self.env = {**variables, "HOME": str(home), "RUNTIME_DIRECTORY": f"{home}/run",
                    "PATH": f"{prefix}/bin:{prefix}/sbin:{home}/bin:/usr/bin:/bin",
                    "LEASEKEEPER_SOCKET": f"{home}/run/agent.sock"}
        for directory in ("bin", "etc", "run"):
            (home / directory).mkdir()

    def localize(self, text):
        return replace_all(text, {
            CREDENTIAL: f'secret_id_file_path = "{self.home}/secret-id"  remove_secret_id_file_after_reading = false',
            "/etc/leasekeeper": self.home / "etc", "/etc/credstore": self.home / "credstore",
            "/run/leasekeeper": self.home / "run", "/run/credentials/leasekeeperd.service": self.home,
            'user = "notes"': f'user = "{os.geteuid()}"', 'group = "notes"': f'group = "{os.getegid()}"',
            'user = "myapp"': f'user = "{os.geteuid()}"', 'group = "myapp"': f'group = "{os.getegid()}"',
            "-g leasekeeper": f"-g {os.getegid()}", "/opt/myapp": self.home / "myapp",
            "/etc/systemd": self.home / "systemd", "systemctl daemon-reload": "true",
            **{f":{usual}": f":{ours}" for usual, ours in self.ports.items()}})

    def run(self, script, setup="", pass_fds=()):
        return subprocess.run(plain_shell.arguments(script, WITHOUT_SYSTEMD + setup), cwd=self.home, env=self.env, pass_fds=pass_fds,
                              capture_output=True, text=True, check=False, timeout=600)

    def systemctl(self, unit):
        """Start or restart a daemon, and wait until it is ready."""
        if unit in self.daemons:
            assert self.daemons[unit].stop() == 0
        arguments, ready = {
            "leasekeeperd": ("-config /etc/leasekeeper/agent.hcl", "leasekeeper health"),
            "notesd": ("--agent /run/leasekeeper/agent.sock --listen http://127.0.0.1:5000 --listen https://127.0.0.1:5443",
                       "curl -sfk https://127.0.0.1:5443/readyz")}[unit]
        self.daemons[unit] = Process(unit, [f"{self.prefix}/sbin/{unit}", *self.localize(arguments).split()],
                                     self.home / f"{unit}.log", {"RUNTIME_DIRECTORY": self.env["RUNTIME_DIRECTORY"]})
        self.daemons[unit].wait_for(f"{unit} to be ready", lambda: self.run(self.localize(ready)).returncode == 0, 60)

    def reload(self):
        """Send the agent SIGHUP, and wait for notesd to switch, which is sooner than a reader can type the next command."""
        os.kill(self.daemons["leasekeeperd"].pid, signal.SIGHUP)
        wait_until("notesd to switch", lambda: has_rotated(self.run(self.localize("curl -s http://localhost:5000/metrics")).stdout))

    def follow(self, steps):
        for script, expected in steps:
            if expected and "permission denied" in expected:
                expected = "Hello from Vault"  # the same user as before; the deployment test has two
            commands, _, systemctl = self.localize(script).replace("&&\n    systemctl", "\nsystemctl").partition("systemctl ")
            assert "\n" not in systemctl.strip(), "systemctl must be the last command of its block"
            check_step(commands, expected, self.run(commands))
            if systemctl.startswith("reload"):
                self.reload()
            elif systemctl:
                self.systemctl(systemctl.split()[-1])


@contextlib.contextmanager
def new_reader(scratch, pair, prefix, name):
    with empty_servers(scratch, pair.mariadb, name) as (server, variables, option_file):
        reader = Reader(pathlib.Path(scratch.folder(name + "-home", os.geteuid(), 0o755)), prefix, server, variables)
        (reader.home / "bin/vault").symlink_to(server.program)
        (reader.home / "bin/mysql").symlink_to(shutil.which(pair.mariadb.client_program))
        (reader.home / ".my.cnf").write_text(option_file)
        try:
            yield reader
        finally:
            for daemon in reader.daemons.values():
                daemon.stop()
