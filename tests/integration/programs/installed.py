"""Runs the programs that install.sh has installed."""

import subprocess
from pathlib import Path

from daemons import base_env
from servers import TOP, Process


class Programs:
    """The programs of one test or measurement. `tag` keeps their files apart from others in the scratch directory."""

    def __init__(self, scratch, tag, stand=None, node=None):
        self.scratch, self.ids, self.tag, self.stand, self.processes = scratch, scratch.ids, tag, stand, []
        self.node_release = node or "node_newest"

    def prefix(self, name):
        """Return the directory build/programs/NAME, or a copy if other users cannot reach the checkout."""
        path = Path(TOP, "build/programs", name)
        assert path.is_dir(), f"{path} is missing; run tests/integration/programs/install.sh"
        return Path(self.scratch.installation(path, self.ids.app))

    def node(self):
        return self.prefix(self.node_release) / "bin/node"

    def directory(self, name, uid, mode=0o755):
        return Path(self.scratch.folder(f"{self.tag}-{name}", uid, mode))

    def start(self, name, command, uid, groups=(), env=None):
        """If `uid` is None, the program keeps the caller's privileges."""
        log = Path(self.scratch.root, f"{self.tag}-{name}.log")
        prefix = ["setpriv", "--pdeathsig", "KILL"] if uid is None else self.ids.prefix(uid, groups)
        process = Process(name, [*prefix, *map(str, command)], log, {**base_env(), **(env or {})})
        self.processes.append(process)
        return process

    def run(self, command, uid, groups=(), env=None):
        """Run a command that must succeed, and return its output."""
        done = subprocess.run([*self.ids.prefix(uid, groups), *map(str, command)], env={**base_env(), **(env or {})}, cwd="/",
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False, timeout=60)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def start_nginx(self, home, uid, servers):
        """Start nginx with these server blocks. It writes the file `pid` in `home`."""
        temporary = "".join(f"{kind}_temp_path {home}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        config = home / "nginx.conf"
        config.write_text(f"""
            daemon off;
            pid {home}/pid;
            worker_rlimit_nofile 4096;
            events {{ worker_connections 4096; }}
            http {{
                access_log off;
                {temporary}
                {servers}
            }}""")
        config.chmod(0o644)
        return self.start("nginx", [self.scratch.program(f"{TOP}/build/nginx/usr/sbin/nginx", uid), "-e", "stderr", "-c", config], uid)

    def stop(self):
        for process in reversed(self.processes):
            process.stop()
