"""A new user's path to the sidecar, by the commands of docs/CONTAINERS.md, with WordPress and mysqld_exporter."""

import os
import re
import shutil
import socket
import subprocess

import pytest

from backends import complaints
from box import install_on_host, run, wait_until
from compose_stack import SQL
from sidecar_project import (
    ROTATE_AND_WAIT,
    SET_UP,
    START,
    TRIAL,
    UPGRADE,
    Exporter,
    Project,
    application_image,
    running_servers,
    settings,
    sql,
    succeeds,
)

CLIENT = "/opt/leasekeeper/leasekeeper"


@pytest.mark.ci
def test_the_page_needs_at_most_nine_commands():
    commands = (SET_UP + START + TRIAL).splitlines()
    assert len(commands) <= 9
    assert not [command for command in commands if re.search(r";|&&.|\$\(", command)]


class WordPress(Project):
    application = "wordpress"

    def works(self):
        """A new site redirects to its installer, and responds with 500 if it cannot log in to the database."""
        return self.get(80, "/").endswith("302")

    def check_during_rotation(self):
        assert self.works()


@pytest.fixture(params=["2", "1.29"])
def projects(request, images, tmp_path):
    program = "docker-compose" if request.param == "1.29" else None
    if program and not shutil.which(program):
        install_on_host(program)
    with running_servers(images, ["wordpress", "exporter", "busybox", "empty"], tmp_path) as servers:
        site, exporter = WordPress(servers, tmp_path, program), Exporter(servers, tmp_path, program)
        if site.shell("docker compose version --short").startswith("1.29") != bool(program):
            pytest.skip(f"Compose {request.param} is not installed here")
        try:
            site.follow_the_page(settings("An image that reads files") | {"entrypoint": None, "command": None})
            exporter.follow_the_page(settings("An image that reads its environment"))
            yield site, exporter
        finally:
            print(site.tails(), exporter.tails())


def check_boundaries(site):
    is_writable = {mount["Destination"]: mount["RW"] for mount in site.inspect("app")["Mounts"]}
    assert is_writable == {"/run/app": False, "/run/leasekeeper": False, "/opt/leasekeeper": False}
    assert site.directory.stat().st_mode & 0o777 == 0o700
    assert site.exec("app", "id", "-u") == "0\n" and site.exec("app", "ls", "-A", "/run/leasekeeper") == "agent.sock\n"
    for user in ("0", "64013"):
        for command in ("rotate", "wait"):
            assert "consumers_only" in site.try_exec("app", CLIENT, command, user=user).stderr
    assert "health: ok" in site.exec("agent", "leasekeeper", "status")
    assert site.exec("agent", "sh", "-c", "leasekeeper wait 2>&1 && leasekeeper health -strict 2>&1") == ""

    def beside(image, *words):
        options = ["--rm", "--network=none", f"--volumes-from={site.name('app')}", *image]
        return subprocess.run(["docker", "run", *options, *words], capture_output=True, text=True, check=False)

    start = [CLIENT, "exec", "-env", "DB_USER=db.username", "--"]
    member, stranger = ([f"--user=1234:{gid}", application_image("busybox")] for gid in (33, 1234))
    assert beside(member, *start, "/bin/sh", "-c", "echo $DB_USER").stdout.strip() == site.user()
    without_libc = ["--group-add=33", application_image("empty")]
    assert beside(without_libc, *start, CLIENT, "get", "db", "username").stdout.strip() == site.user()
    # In the application's image, the client can wait if it is given the agent's own socket and user.
    run("docker", "run", "--rm", "--network=none", f"--volumes-from={site.name('agent')}:ro", "--user=64013", f"--entrypoint={CLIENT}",
        site.inspect("app")["Image"], "wait")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(f"{site.engine.runtime}/notify")
        beside(["-v", f"{site.engine.runtime}/notify:/n", "--env=NOTIFY_SOCKET=/n", *without_libc], *start, CLIENT, "--version")
        assert manager.recv(64, socket.MSG_DONTWAIT) == b"READY=1"
    assert "permission denied" in beside(stranger, CLIENT, "get", "db").stderr
    assert "Permission denied" in beside(stranger, "/bin/sh", "-c", "read x </run/app/db/password").stderr

    (site.directory / "Dockerfile").write_text(f"FROM {application_image('exporter')}\nCOPY . /srv\n")
    run("docker", "build", "-t", application_image("copy"), str(site.directory))
    copied = run("docker", "run", "--rm", "--entrypoint=find", application_image("copy"), "/srv")
    assert "compose.yaml" in copied and "secret-id" not in copied


def wait_for_new_users(projects, old):
    wait_until("new users", lambda: all(project.user() not in ("", *old) for project in projects))


def rotate(projects, command):
    old = {project.user() for project in projects}
    for project in projects:
        project.type(command)

    def are_dropped():
        is_done = not old & set(sql("SELECT User FROM mysql.user"))
        for project in projects:
            project.check_during_rotation()
        return is_done
    wait_until("the old users to be dropped", are_dropped)
    assert all(project.works() for project in projects)


def check_move_to_new_users(projects, old):
    """The old users would last as long as the previous token, so drop them. PHP caches a path for longer than this waits."""
    wait_for_new_users(projects, old)
    for user in old:
        sql(f"DROP USER '{user}'")
    wait_until("the applications to use their new users", lambda: all(project.works() for project in projects), 60)


def test_two_unmodified_applications_survive_rotations_a_restart_and_a_reboot(projects):
    site, exporter = projects
    wait_until("the applications", lambda: site.works() and exporter.works())
    check_boundaries(site)
    rotate(projects, TRIAL)
    assert all(project.type(ROTATE_AND_WAIT.splitlines()[1]) == "" for project in projects)
    rotate(projects, "docker compose kill -s HUP agent")
    # The rate limit may have delayed the second rotation.
    assert [line for project in projects for line in complaints(project.log("agent")) if "(mint_burst)" not in line] == []

    def identities():
        return [project.user() for project in projects], site.servers.logins()
    before, inode = identities(), exporter.exec("app", "stat", "-c%i", CLIENT)
    site.type("docker compose restart agent")
    image = exporter.select_new_image()
    exporter.type(UPGRADE)
    for project in projects:
        project.wait_for_agent()
    assert exporter.inspect("agent")["Image"] == image
    assert identities() == before and site.works() and exporter.works()
    assert exporter.exec("app", "stat", "-c%i", CLIENT) != inode
    assert exporter.exec("app", "ls", "-A", os.path.dirname(CLIENT)) == "leasekeeper\n"
    assert [project.inspect("app")["RestartCount"] for project in projects] == [0, 0]

    old = {project.user() for project in projects}
    site.engine.reboot()
    wait_until("the database", lambda: succeeds("docker", "exec", "db", *SQL, "-e", "SELECT 1"))
    check_move_to_new_users(projects, old)

    # The engine starts containers in any order. This is the worse one: the application first, with every tmpfs empty.
    old = {exporter.user()}
    run("docker", "stop", exporter.name("app"), exporter.name("agent"), exporter.name("state"))
    since = exporter.inspect("agent")["State"]["FinishedAt"]
    run("docker", "start", exporter.name("app"))
    wait_until("the client to wait", lambda: "No such file" in exporter.log("app", since) or "no such" in exporter.log("app", since))
    run("docker", "start", exporter.name("agent"), exporter.name("state"))
    check_move_to_new_users([exporter], old)
    assert exporter.inspect("app")["RestartCount"] == 0
