"""Starts the PostgreSQL server that `make deps` unpacks into build/postgresql."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

from programs import BUILD, Failed
from servers import Process, Scratch, free_port

PREFIX = BUILD / "postgresql"


def program(name: str) -> Path:
    """Return the path of pgbouncer or of one of PostgreSQL's programs, such as psql."""
    for path in (*PREFIX.glob(f"usr/lib/postgresql/*/bin/{name}"), *PREFIX.glob(f"usr/sbin/{name}")):
        return path.resolve()
    raise Failed(f"{name} is missing from {PREFIX}; run: make deps")


class PostgreSql:
    """One server on 127.0.0.1, where it requires SCRAM. Only sql() uses its UNIX socket, as the superuser."""

    kind, title = "postgresql", "PostgreSQL"

    def __init__(self, scratch: Scratch, name: str = "postgresql") -> None:
        self.name, self.ids, self.uid = name, scratch.ids, scratch.ids.mariadb
        self.folder = scratch.folder(name, self.uid, 0o700, data=True)
        self.log = os.path.join(scratch.root, f"{name}.log")
        self.port = free_port()
        self.process: Process | None = None
        root = PREFIX.resolve()
        self._bin = Path(scratch.installation(root, self.uid), program("postgres").parent.relative_to(root))
        scratch.initialise(self.kind, f"{self.folder}/data", self._install)

    def _install(self) -> None:
        # initdb refuses to run as root, and as a user ID that has no account.
        accounts = Path(self.folder, "passwd")
        accounts.write_text(f"postgres:x:{self.uid}:{self.uid}::{self.folder}:/bin/sh\n")
        accounts.chmod(0o644)
        env = {"LD_PRELOAD": "libnss_wrapper.so", "NSS_WRAPPER_PASSWD": str(accounts), "NSS_WRAPPER_GROUP": "/etc/group"}
        run = subprocess.run([*self.ids.prefix(self.uid), self._bin / "initdb", "--no-sync", "--username=postgres", "--no-locale",
                              "--encoding=UTF8", "--auth-local=trust", "--auth-host=scram-sha-256", f"{self.folder}/data"],
                             capture_output=True, text=True, check=False, cwd="/", env={**env, "PATH": "/usr/bin:/bin", "TZ": "UTC"})
        if run.returncode:
            raise Failed(f"initdb: {run.stderr.strip()}")

    def follow(self, primary: "PostgreSql") -> None:
        """Make this server a streaming replica of a running one. Call it before start()."""
        shutil.rmtree(f"{self.folder}/data")
        run = subprocess.run([*self.ids.prefix(self.uid), self._bin / "pg_basebackup", "--write-recovery-conf", "--no-sync",
                              "--checkpoint=fast", "-h", primary.folder, "-p", str(primary.port), "-U", "postgres",
                              "-D", f"{self.folder}/data"], capture_output=True, text=True, check=False, cwd="/", env={})
        if run.returncode:
            raise Failed(f"pg_basebackup: {run.stderr.strip()}")

    def start(self, *more_settings: str) -> None:
        settings = ("fsync=off", "jit=off", "shared_buffers=16MB", "dynamic_shared_memory_type=mmap", *more_settings)
        command = [*self.ids.prefix(self.uid), str(self._bin / "postgres"), "-D", f"{self.folder}/data", "-h", "127.0.0.1",
                   "-p", str(self.port), "-k", self.folder, *(f"--{setting}" for setting in settings)]
        self.process = Process(self.name, command, self.log, {"PATH": "/usr/bin:/bin"})
        self.process.wait_for("PostgreSQL to accept connections", lambda: self._psql("SELECT 1", "postgres").returncode == 0, 90)

    def _psql(self, text: str, database: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run([program("psql"), "-XAtq", "-F", "\t", "-v", "ON_ERROR_STOP=1", "-h", self.folder,
                               "-p", str(self.port), "-U", "postgres", database],
                              input=text, capture_output=True, text=True, check=False, env={"PGCLIENTENCODING": "UTF8"})

    def sql(self, text: str, database: str = "postgres") -> list[list[str]]:
        """Run statements as the superuser, and return the rows."""
        run = self._psql(text, database)
        if run.returncode:
            raise Failed(f"PostgreSQL: {run.stderr.strip()}")
        return [line.split("\t") for line in run.stdout.splitlines()]

    def stop(self) -> None:
        if self.process:
            self.process.stop(signal.SIGINT)  # SIGTERM would wait for the clients
            self.process = None
