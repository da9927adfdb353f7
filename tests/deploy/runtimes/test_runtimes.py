"""Real servers, a queue worker and a migration under leasekeeper exec: in a systemd unit, in Docker, and under gVisor."""

import os
import shlex
import shutil
import subprocess
from pathlib import Path

import pytest

from box import BOX_COMMAND, BOX_FLAGS, INSTALL, SUITE, SYSTEM, TOP, derive_image, once, run, wait_until
from program_site import open_site
from release import base_image

APPS = Path(__file__).with_name("apps")
CLIENT = "build/release/standalone/leasekeeper"
PACKAGES = [*SYSTEM, "curl", "gunicorn", "libfcgi-bin", "npm", "php8.2-fpm", "python3-alembic", "python3-celery"]
RESTART = ("-on-change", "restart")
HTTP = "curl -sf http://127.0.0.1:8000/"
FASTCGI = "SCRIPT_FILENAME=/srv/user.php REQUEST_METHOD=GET cgi-fcgi -bind -connect 127.0.0.1:8000 </dev/null | tail -n 1"
# npm does not pass SIGTERM on to its server, and PHP-FPM detaches from its start script.
SERVERS = {
    "gunicorn": (["gunicorn", "--workers=2", "--bind=127.0.0.1:8000", "web"], HTTP),
    "npm": (["npm", "--offline", "--no-update-notifier", "start"], HTTP),
    "php-fpm": (["sh", "-c", "php-fpm8.2 -n -D -y /srv/fpm.conf && exec sleep 1800"], FASTCGI),
}


@pytest.fixture(scope="session")
def programs_image():
    once("standalone-client", lambda: run("make", "-C", TOP, CLIENT))
    return derive_image(base_image(SUITE), f"apt-get update -qq; {INSTALL} {' '.join(PACKAGES)}")


class Runtime:
    """One container without a network. It sees the agent's socket, and has the applications in /srv."""

    def __init__(self, kind, image, site):
        self.kind, self.image, self.site, self.name = kind, image, site, None
        self.dir = site.agent.dir / "work"
        shutil.copytree(APPS, self.dir)
        shutil.copy(Path(TOP, CLIENT), self.dir)
        run("chmod", "-R", "a+rX", str(self.dir))

    def start(self, options, program):
        socket = self.site.agent.socket
        words = ["/srv/leasekeeper", "-socket", f"/agent/{os.path.basename(socket)}", "exec", "-env", "DB_USER=db.username",
                 *options, "--", *program]
        docker = ["docker", "run", "-d", "--pull=never", "-w/srv", f"-v{self.dir}:/srv", f"-v{os.path.dirname(socket)}:/agent"]
        if self.kind != "systemd":
            runtime = "runsc" if self.kind == "gVisor" else "runc"
            self.name = run(*docker, "--network=none", f"--runtime={runtime}", self.image, *words).strip()
            return
        flags = ["none" if flag == "host" else flag for flag in BOX_FLAGS]
        self.name = run(*docker, *flags, "--tmpfs=/run:exec", "--entrypoint=/bin/sh", self.image, *BOX_COMMAND).strip()
        wait_until("systemd", lambda: self.sh("systemctl is-system-running") in ("running", "degraded"))
        settings = "-p Type=notify -p KillMode=mixed -p RemainAfterExit=yes -p WorkingDirectory=/srv"
        run("docker", "exec", self.name, "systemd-run", "--unit=program", *shlex.split(settings), *words)

    def sh(self, command):
        return subprocess.run(["docker", "exec", self.name, "sh", "-c", command], capture_output=True, text=True,
                              check=False).stdout.strip()

    def log(self):
        if self.kind == "systemd":
            return self.sh("journalctl -u program -o cat")
        return subprocess.run(["docker", "logs", self.name], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                              check=False).stdout

    def steps(self, count):
        path = self.dir / "steps"
        return wait_until(f"{count} steps", lambda: path.exists() and len(lines := path.read_text().splitlines()) >= count and lines)

    def exit_status(self):
        if self.kind != "systemd":
            return int(run("docker", "wait", self.name))
        wait_until("the unit to end", lambda: self.sh("systemctl show --value -p MainPID program") == "0")
        return int(self.sh("systemctl show --value -p ExecMainStatus program"))

    def rotate(self):
        """Return the old user and the new one."""
        (old,) = self.site.stand.users()
        self.site.succeed("rotate", "db")
        return old, self.site.succeed("get", "db", "username")

    def wait_for_only(self, user):
        wait_until("the old user to be dropped", lambda: self.site.stand.users() == {user})


@pytest.fixture(params=["systemd", "Docker", "gVisor"])
def runtime(request, programs_image, stand):
    with open_site(stand) as site:
        site.start(site.db())
        runtime = Runtime(request.param, programs_image, site)
        yield runtime
        if runtime.name:
            print(runtime.log())
            run("docker", "rm", "-f", runtime.name)


@pytest.mark.parametrize("name", SERVERS)
def test_server_follows_rotations(runtime, name):
    program, request = SERVERS[name]
    if (runtime.kind, name) == ("gVisor", "php-fpm"):  # Debian's gVisor has no subreapers; see "Limited hosts" in LIMITS.md.
        program = ["php-fpm8.2", "-n", "-F", "-y", "/srv/fpm.conf"]
    runtime.start(RESTART, program)
    wait_until("the server", lambda: {runtime.sh(request)} == runtime.site.stand.users())
    for _ in range(2):
        _, new = runtime.rotate()
        wait_until("the server to have the new user", lambda user=new: runtime.sh(request) == user)
        runtime.wait_for_only(new)
    assert "killing" not in runtime.log() and runtime.site.alarm() == ""


def test_queue_worker_finishes_its_task_before_the_restart(runtime):
    runtime.start(RESTART, ["sh", "-c", f"{'exec' if runtime.kind == 'gVisor' else ''} python3 tasks.py worker; exit"])
    wait_until("the start", lambda: "celery@" in runtime.log())
    runtime.sh("python3 tasks.py enqueue")
    runtime.steps(1)
    old, new = runtime.rotate()
    wait_until("the worker's signal", lambda: "Warm shutdown" in runtime.log())
    assert old in runtime.site.stand.users()
    (runtime.dir / "go").touch()
    runtime.wait_for_only(new)
    runtime.sh("python3 tasks.py enqueue")
    # The broker may deliver the first task again, because the worker's exit can precede its acknowledgement.
    assert runtime.steps(4)[:4] == [f"{step} {user}" for user in (old, new) for step in ("begun", "finished")]


def test_migration_runs_once(runtime):
    runtime.start((), ["python3", "tasks.py", "migrate"])
    runtime.steps(1)
    old, new = runtime.rotate()
    wait_until("exec to let the job finish", lambda: "letting python3 finish" in runtime.log())
    assert old in runtime.site.stand.users()
    (runtime.dir / "go").touch()
    assert (runtime.exit_status(), runtime.steps(2)) == (0, [f"begun {old}", f"finished {old}"])
    runtime.wait_for_only(new)
