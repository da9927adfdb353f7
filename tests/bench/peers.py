"""Builds and starts notesd's peer, the same service as others would write it. It is left out if its toolchain is missing."""

import os
import shutil
import subprocess

from measure import HERE
from servers import Process, free_port


class Missing(Exception):
    """Cannot be had here; the text says why."""


def run(*words, cwd=None, env=None):
    done = subprocess.run(words, cwd=cwd, env={**os.environ, **(env or {})}, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Missing(f"{os.path.basename(words[0])} {words[1]}: {(done.stderr or done.stdout).strip()[-300:]}")
    return done.stdout.strip()


def need(program, also=()):
    """Return: the program's path, looked for beside the usual places too."""
    found = shutil.which(program) or next((p for p in also if os.access(p, os.X_OK)), None)
    if not found:
        raise Missing(f"{program} is not installed")
    return found


class Axum:
    """axum and sqlx, a pool of 16, rustls. It was faster than the same service in Go, FastAPI and Flask."""

    name, label = "axum", "Rust axum + sqlx"

    def __init__(self, folder):
        self.source = os.path.join(HERE, "peers", self.name)
        self.folder = os.path.join(folder, self.name)

    def install(self):
        home = os.path.expanduser("~/.cargo/bin")
        cargo = need("cargo", [os.path.join(home, "cargo")])
        run(cargo, "build", "--release", "--locked", "--quiet", "--target-dir", self.folder, cwd=self.source)
        with open(os.path.join(self.source, "Cargo.lock"), encoding="utf-8") as f:
            lines = f.read().splitlines()
        found = {name: lines[lines.index(f'name = "{name}"') + 1].split('"')[1] for name in ("axum", "sqlx", "rustls")}
        rustc = run(need("rustc", [os.path.join(home, "rustc")]), "--version").split()[1]
        return f"rustc {rustc}, " + ", ".join(f"{name} {version}" for name, version in found.items())

    def start(self, database, log, tls=None, port=None):
        """Return: (Process, port). database: the DB_ variables. tls: (certificate file, key file) or None."""
        port = port or free_port()
        env = {"PORT": str(port), "PATH": "/usr/bin:/bin", "LANG": "C.UTF-8", **database}
        if tls:
            env.update(TLS_CERT=tls[0], TLS_KEY=tls[1])
        return Process(self.name, [os.path.join(self.folder, "release", "axum-peer")], log, env), port
