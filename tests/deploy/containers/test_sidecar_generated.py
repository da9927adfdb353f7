"""The project that `make sidecar` generates follows rotations without an edit, for a server, a worker and a one-off job."""

import concurrent.futures
import contextlib
import re
import shlex

import pytest

from box import wait_until
from manual import code_of, replace_all
from sidecar_project import ROTATE_AND_WAIT, START, TRIAL, Project, blocks, new_project, running_servers, sql, wait_until_dropped

CLIENT = "/opt/leasekeeper/leasekeeper"
# The job runs until the test adds a row to the table `finish`.
JOB = shlex.quote("""
import time
from app import execute
execute('INSERT INTO copies VALUES (CURRENT_USER())')
while not execute('SELECT * FROM finish'): time.sleep(0.2)
execute('INSERT INTO copies VALUES (CURRENT_USER())')
""")
SHOW_SETTINGS = shlex.quote("""
from os import environ
print(environ["DATABASE_URL"], open(environ["DB_PASSWORD_FILE"]).read() == environ["DB_PASSWORD"])
""")


class Server(Project):
    application = "server"

    def uses(self, user):
        return self.get(8000, "/health") == f"{user}200"


class Worker(Project):
    application = "worker"

    def uses(self, user):
        return f"{user}@%" in sql("SELECT DISTINCT body FROM myapp.posts")


class Graceful(Worker):
    application = "graceful"


class Wrapped(Worker):
    application = "wrapped"


@pytest.fixture(scope="module")
def servers(images, tmp_path_factory):
    with running_servers(images, ["server", "worker", "graceful", "wrapped"], tmp_path_factory.mktemp("servers")) as servers:
        yield servers


@pytest.fixture
def start(servers, tmp_path):
    """Return a function that generates a project and starts it. The only edit to the project makes rotations quicker."""
    def start_project(kind):
        project = cleanup.enter_context(new_project(kind, servers, tmp_path))
        sql("USE myapp; CREATE TABLE posts (body TEXT); CREATE TABLE copies (body TEXT); CREATE TABLE finish (body TEXT)")
        config = project.directory / "agent/agent.hcl"
        config.write_text(config.read_text().replace('grace = "30s"', 'grace = "2s"\n  mint_burst = 20'))
        project.authorize()
        project.type(START)
        wait_until("the application", lambda: project.uses(project.user()))
        return project
    with contextlib.ExitStack() as cleanup:
        yield start_project


def check_rotation(project):
    old = project.user()
    project.type(ROTATE_AND_WAIT)
    assert old not in sql("SELECT User FROM mysql.user")
    wait_until("the application to use the new user", lambda: project.uses(project.user()))
    assert project.inspect("app")["RestartCount"] == 0


def check_job_runs_once(project, command):
    old = project.user()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        job = pool.submit(project.type, command)
        try:
            wait_until("the job to start", lambda: job.done() or sql("SELECT * FROM myapp.copies"))
            project.type(TRIAL)
            # The job's user must outlive its successor.
            successor = wait_until("a new user", lambda: {project.user()} - {old}).pop()
            wait_until("the application to use it", lambda: project.uses(successor))
            project.type("docker compose kill -s HUP agent")
            wait_until_dropped(successor)
        finally:
            sql("INSERT INTO myapp.finish VALUES ('now')")
        job.result()
    assert sql("SELECT * FROM myapp.copies") == [f"{old}@%"] * 2
    wait_until_dropped(old)


def test_a_server_follows_a_rotation_and_a_revocation(start):
    server = start(Server)
    check_rotation(server)
    old = server.user()
    server.type("vault lease revoke -sync -prefix database/creds/myapp")
    wait_until("a response from a new user", lambda: server.user() != old and server.uses(server.user()))


@pytest.mark.parametrize(("kind", "stop_signal"), [(Worker, "SIGTERM"), (Graceful, "SIGINT")])
def test_a_worker_is_restarted_with_its_arguments_and_its_stop_signal(start, kind, stop_signal):
    worker = start(kind)
    check_rotation(worker)
    worker.type("docker compose stop app")
    events = [line for line in worker.log("app").splitlines() if line.startswith(("started", "stopped"))]
    assert events == ["started with $literal", f"stopped by {stop_signal}"] * 2
    assert worker.inspect("app")["State"]["ExitCode"] == 0


def test_a_job_in_the_image_of_a_server_runs_once_without_an_option(start):
    check_job_runs_once(start(Server), f"docker compose run --rm -T app python3 -c {JOB}")


def test_the_job_of_the_page_has_the_entry_point_and_settings_of_the_image_and_a_user_of_its_own(start):
    project, (command,) = start(Wrapped), blocks("A one-off job")
    assert "job" not in project.type("docker compose ps --all")
    assert "permission denied" in project.try_exec("app", CLIENT, "exec", "-env-all", "job", "--", "true").stderr
    file = project.directory / "compose.yaml"
    settings = "    environment: {DB_HOST: db, DB_PASSWORD_FILE: /run/app/db/password}\n    read_only: true\n"
    file_option = code_of("docs/CONTAINERS.md", "-file, ").replace("{db.", "{job.")
    file.write_text(replace_all(file.read_text(), {"&app\n": f"&app\n{settings}", "5m, ": f"5m, {file_option}, "}))

    def run_job(arguments):
        return project.type(command.replace("migrate.py", arguments))

    server_user = project.user()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        job = pool.submit(run_job, f"-c {JOB}")
        try:
            wait_until("the job to start", lambda: job.done() or sql("SELECT * FROM myapp.copies"))
            check_rotation(project)
        finally:
            sql("INSERT INTO myapp.finish VALUES ('now')")
        job.result()
    first, last = sql("SELECT * FROM myapp.copies")
    assert first == last != f"{server_user}@%"
    wait_until_dropped(first.removesuffix("@%"))
    assert re.search(r"^mysql://v-\S+@db/myapp True$", run_job(f"-c {SHOW_SETTINGS}"), re.M)
