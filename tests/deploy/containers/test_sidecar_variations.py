"""The variations of the sidecar in docs/CONTAINERS.md, with Redmine, gunicorn and mysqld_exporter."""

import contextlib
import itertools
import re

import pytest
import yaml

from box import wait_until
from manual import code_of, replace_all
from servers import Failed
from sidecar_project import (
    ROTATE_AND_WAIT,
    START,
    TRIAL,
    Exporter,
    Gunicorn,
    Project,
    blocks,
    check_stored_once,
    new_project,
    running_servers,
    settings,
    sql,
    wait_until_dropped,
)

TRIGGER = "CREATE TRIGGER copy AFTER INSERT ON posts FOR EACH ROW INSERT INTO copies VALUES (NEW.body)"


def inline(beginning):
    return code_of("docs/CONTAINERS.md", beginning)


def server_without_overlap():
    shown = settings("A server")
    removed = yaml.safe_load(f"[{inline('-overlap, ')}]")
    shown["entrypoint"] = [word for word in shown["entrypoint"] if word not in removed]
    return shown


class Redmine(Project):
    application = "redmine"

    def works(self):
        return self.get(3000, "/projects.json").endswith("200")


@pytest.fixture(scope="module")
def servers(images, tmp_path_factory):
    with running_servers(images, ["exporter", "gunicorn", "redmine"], tmp_path_factory.mktemp("servers")) as servers:
        yield servers


@pytest.fixture
def create(servers, tmp_path):
    """Return a function that runs `make sidecar` for an application."""
    with contextlib.ExitStack() as cleanup:
        yield lambda kind, **variables: cleanup.enter_context(new_project(kind, servers, tmp_path, **variables))


@pytest.fixture
def gunicorn(create):
    project = create(Gunicorn)
    project.authorize()
    project.start_in_existing_project(settings("A server"))
    return project


def check_trial_rotation(project):
    wait_until("the application", project.works, 600)
    old = project.user()
    project.type(ROTATE_AND_WAIT)
    assert old not in sql("SELECT User FROM mysql.user")
    wait_until("the application to return", project.works, 600)
    assert old not in sql("SHOW PROCESSLIST")
    assert project.inspect("app")["RestartCount"] == 0


def test_an_image_that_saves_its_credentials_needs_the_command_of_the_page(create):
    redmine, shown = create(Redmine), settings("An image that saves its credentials")
    redmine.authorize()
    redmine.edit("app", shown)
    redmine.type(START)
    check_trial_rotation(redmine)

    *declaration, script = shown["command"]
    redmine.edit("app", {"command": [*declaration, script.partition("&& ")[2]]})
    redmine.type(START)
    old = redmine.user()
    wait_until("the saved credentials", lambda: old in redmine.try_exec("app", "cat", "config/database.yml").stdout)
    redmine.type("docker compose kill -s HUP agent")  # Unlike `rotate`, this succeeds if the rate limit delays the rotation.
    wait_until("the old user to be dropped", lambda: old not in sql("SELECT user FROM mysql.user"), 600)
    redmine.type("docker compose restart app")  # A connection from the grace period would keep working.
    wait_until("Redmine to be refused", lambda: f"Access denied for user '{old}'" in redmine.log("app"), 600)


def test_listen_holds_the_requests_of_a_published_port(create):
    gunicorn, shown = create(Gunicorn), server_without_overlap()
    shown["entrypoint"][2:4] = ["-listen", "0.0.0.0:8000"]
    gunicorn.authorize()
    gunicorn.start_in_existing_project(shown | {"command": ["gunicorn", "app:app"]})
    with gunicorn.traffic() as posts:
        for command in (TRIAL, "docker compose kill -s HUP agent"):
            old = gunicorn.user()
            gunicorn.type(command)
            wait_until("a response from the new user", lambda old=old: posts[-1].user not in (None, old))
        wait_until_dropped(old)
    check_stored_once(posts)


def test_an_application_that_mounts_its_project_cannot_read_the_secret_id(gunicorn):
    secret_id = gunicorn.exec("agent", "cat", "/etc/leasekeeper/secret-id")

    def files_with_it(service):
        mounts = [mount["Destination"] for mount in gunicorn.inspect(service)["Mounts"]]
        return gunicorn.try_exec(service, "grep", "-rlF", secret_id, *mounts, user="0").stdout.split()
    assert files_with_it("agent") == ["/etc/leasekeeper/secret-id"]
    assert files_with_it("app") == []


def test_the_role_refuses_objects_that_have_a_definer(gunicorn):
    for statement in (TRIGGER, "CREATE VIEW v AS SELECT 1", "CREATE PROCEDURE p() SELECT 1",
                      "CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO SELECT 1"):
        with pytest.raises(Failed, match=r"\((1044|1142), "):
            gunicorn.migrate(statement)


def test_a_revoked_user_is_replaced(gunicorn):
    old = gunicorn.user()
    gunicorn.type("vault lease revoke -sync -prefix database/creds/myapp")
    # Without `verify`, this takes about 20 minutes.
    wait_until("a response from the new user", lambda: gunicorn.post("probe").user not in (None, old))


def test_a_static_role_keeps_its_trigger(create):
    project, shown = create(Gunicorn), server_without_overlap()
    role, rotation = blocks("A static role")
    project.type(role)
    config = project.directory / "agent/agent.hcl"
    without_job = config.read_text().partition('secret "job"')[0]
    config.write_text(without_job.replace('path = "database/creds/myapp"', inline('path = "database/static')))
    file = project.directory / "compose.yaml"
    edits = {inline("=job."): inline("=db."), "exec, -start": f"exec, {inline('-keep')}, -start"}
    file.write_text(replace_all(file.read_text(), edits))
    project.authorize()
    shown["command"][2:2] = yaml.safe_load(f"[{inline('-restart-delay')}]")
    project.start_in_existing_project(shown)
    project.migrate(TRIGGER)

    def wait_for_restarts(count):
        wait_until("gunicorn to restart", lambda: project.log("app").count("Booting worker") > count)
        wait_until("a write", lambda: project.post("probe").user == "myapp")

    # The shorter period can make a rotation due at once, and OpenBao refuses a requested one that coincides with it.
    project.type(rotation)
    wait_for_restarts(1)
    project.type(role.splitlines()[-1].replace("24h", "20s"))
    project.type(TRIAL)  # The agent reads the new period.
    with project.traffic() as posts:
        for count in range(2, 7):
            wait_for_restarts(count)
    assert sql("SELECT body FROM myapp.posts") == ["first", *sql("SELECT body FROM myapp.copies")]
    gaps = [list(group) for user, group in itertools.groupby(posts, lambda post: post.user) if not user]
    print(f"{sum(map(len, gaps))} of {len(posts)} requests failed; gaps in seconds:",
          *(f"{gap[-1].ended - gap[0].began:.1f}" for gap in gaps))


def test_a_vault_on_the_loopback_address_needs_the_network_of_the_host(create):
    exporter = create(Exporter, VAULT_ADDR="https://127.0.0.1:8200")
    exporter.authorize()
    exporter.edit("app", settings("An image that reads its environment"))
    exporter.type("docker compose up -d agent")
    logs = inline("docker compose logs agent")
    wait_until("the cause in the log", lambda: re.search(r"connect.*127\.0\.0\.1", exporter.type(logs)))
    exporter.edit("agent", yaml.safe_load(inline("network_mode")))
    exporter.type(START)
    wait_until("the application", exporter.works)
