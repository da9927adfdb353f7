"""The server of docs/CONTAINERS.md keeps serving its published port through rotations, failed starts, and the agent's restarts."""

import contextlib
import json
import re

import pytest

from box import run, wait_until
from manual import blocks_in, section_of
from sidecar_project import (
    START,
    TRIAL,
    UPGRADE,
    Gunicorn,
    check_stored_once,
    new_project,
    running_servers,
    settings,
    sql,
    wait_until_dropped,
)

# gunicorn's default worker closes each connection.
KEEP_ALIVE = {"environment": {"GUNICORN_CMD_ARGS": "--threads 4 --keep-alive 600"}}


@pytest.fixture(scope="module")
def servers(images, tmp_path_factory):
    with running_servers(images, ["gunicorn"], tmp_path_factory.mktemp("servers")) as servers:
        yield servers


@pytest.fixture
def created(servers, tmp_path):
    with new_project(Gunicorn, servers, tmp_path) as project:
        config = project.directory / "agent/agent.hcl"
        config.write_text(config.read_text().replace('grace = "30s"', 'grace = "2s"\n  mint_burst = 20'))
        project.authorize()
        yield project


@pytest.fixture
def server(created):
    created.start_in_existing_project(settings("A server") | KEEP_ALIVE)
    return created


@contextlib.contextmanager
def flawless_traffic(server):
    """Send POSTs on new connections and on one kept connection. Yield a function that waits until a user serves both kinds."""
    with contextlib.closing(server.connect()) as connection, server.traffic() as fresh, server.traffic(connection) as kept:
        def wait_for_user(user):
            counts = [(posts, len(posts)) for posts in (fresh, kept)]
            wait_until(f"responses from {user}", lambda: all(len(posts) > count and posts[-1].user in (user, None)
                                                             for posts, count in counts))
        yield wait_for_user
    check_stored_once(fresh + kept)


def rotate(server):
    """Return the new user."""
    old = server.user()
    server.type(TRIAL)
    return wait_until("the new user's file", lambda: {server.user()} - {old}).pop()


def check_rotation(server, wait_for_user):
    old = server.user()
    wait_for_user(rotate(server))
    wait_until_dropped(old)


def starts(server):
    return server.log("app").count("Starting gunicorn")


def users():
    return set(sql("SELECT User FROM mysql.user"))


@contextlib.contextmanager
def unnoticed(server):
    """Within the block, there is no login, no new user and no new process of the application."""
    def facts():
        return server.servers.logins(), users(), server.user(), server.ids()["app"], starts(server)
    before = facts()
    yield
    server.wait_for_agent()
    assert facts() == before


def test_ten_rotations_fail_and_repeat_no_request(server):
    with flawless_traffic(server) as wait_for_user:
        for _ in range(10):
            check_rotation(server, wait_for_user)
    assert starts(server) == 11 and server.inspect("app")["RestartCount"] == 0


def test_a_killed_or_restarted_agent_keeps_its_lease(server):
    with flawless_traffic(server) as wait_for_user:
        with unnoticed(server):
            server.kill("agent")
        with unnoticed(server):
            server.type("docker compose restart agent")
        with unnoticed(server):
            server.kill("state")
            server.kill("agent")
        check_rotation(server, wait_for_user)
    assert starts(server) == 2


def test_an_upgrade_while_vault_is_sealed_keeps_the_application_serving(server):
    with flawless_traffic(server) as wait_for_user:
        with unnoticed(server), server.servers.sealed():
            image = server.select_new_image()
            server.type(UPGRADE)
            server.wait_for_agent()
            assert server.inspect("agent")["Image"] == image
            wait_until("the agent to notice the seal", lambda: "sealed" in server.log("agent"))
            wait_for_user(server.user())
        wait_until("the agent to recover", lambda: server.try_exec("agent", "leasekeeper", "health").stdout == "ok\n")
        check_rotation(server, wait_for_user)


def test_the_application_can_start_again_while_vault_is_sealed(server):
    user, logins = server.user(), server.servers.logins()
    with server.servers.sealed():
        image = server.select_new_image()
        for command in (START, "docker compose restart agent app"):
            server.type(command)
            assert wait_until("the application", lambda: server.post("probe").user) == user
        assert server.inspect("agent")["Image"] == image
    assert server.servers.logins() == logins


def test_the_old_process_serves_until_a_new_one_can_start(server):
    program, old = server.directory / "app.py", server.user()
    source = program.read_text()
    with flawless_traffic(server) as wait_for_user:
        program.write_text("raise RuntimeError('a broken deployment')\n")
        new = rotate(server)
        issued = users()
        # The pauses between these attempts outlast the grace period.
        wait_until("four failed starts", lambda: server.log("app").count("the old one keeps serving") >= 4)
        wait_for_user(old)
        assert "a broken deployment" in server.log("app")
        assert "does not become ready" in server.exec("agent", "leasekeeper", "status")
        assert server.exec("agent", "leasekeeper", "health").startswith("degraded")
        assert users() == issued >= {old, new}

        program.write_text(source)
        wait_for_user(new)
        wait_until_dropped(old)
        wait_until("the agent to be healthy", lambda: server.exec("agent", "leasekeeper", "health") == "ok\n")
    assert server.inspect("app")["RestartCount"] == 0


def test_root_finds_the_token_only_in_the_container_of_the_agent(server):
    path = "/run/leasekeeper/state/tokens.json"
    token = re.search(r'"((?:hv)?s\.[\w.-]+)"', server.exec("agent", "cat", path))[1]
    assert json.loads(server.type(f"VAULT_TOKEN={token} vault token lookup -format=json"))["data"]["policies"] == ["myapp"]

    def files_with_it(service, user):
        mounts = [mount["Destination"] for mount in server.inspect(service)["Mounts"]]
        search = f'grep -rlF -e "$0" {" ".join(mounts)} /proc/[0-9]*/environ /proc/[0-9]*/root{path}'
        return set(server.try_exec(service, "sh", "-c", search, token, user=user).stdout.split())
    assert files_with_it("agent", None) >= {path}
    assert files_with_it("app", "0") == set()
    for user in (None, "0"):
        assert "Permission denied" in server.try_exec("state", "ls", "/state", user=user).stderr


def test_upgrade_page_replaces_both_containers_and_keeps_the_state(server):
    (procedure,) = [block for block in blocks_in(section_of("docs/UPGRADING.md", "Containers")) if block.startswith("docker")]
    user, logins, old = server.user(), server.servers.logins(), server.inspect("app")["Id"]
    image = server.select_new_image()
    file = server.directory / "compose.yaml"
    file.write_text(file.read_text().replace("--keep-alive 600", "--keep-alive 500"))
    server.type(procedure)
    assert server.inspect("agent")["Image"] == image and server.inspect("app")["Id"] != old
    assert wait_until("the application", lambda: server.post("probe").user) == user
    assert server.servers.logins() == logins


def test_down_erases_the_state(server):
    user, logins = server.user(), server.servers.logins()
    server.type("docker compose down")
    server.type(START)
    assert wait_until("the application", lambda: server.post("probe").user) != user
    assert server.servers.logins() == logins + 1


def test_a_project_with_the_default_tags_needs_one_image_and_can_replace_it(created, images):
    server, variables, version = created, created.directory / ".env", images["agent"].rpartition(":")[2]
    variables.write_text(re.sub(r"^\w+_TAG=.*\n", "", variables.read_text(), flags=re.M))
    server.engine.load(images["agent"])
    server.start_in_existing_project(settings("A server"))
    assert [server.inspect(service)["Config"]["Image"] for service in ("agent", "state")] == [images["agent"]] * 2

    # An image that is rebuilt under its old tag makes both containers outdated.
    first = server.inspect("agent")["Image"]
    with unnoticed(server):
        rebuilt = server.select_new_image(tag=version)
        server.type(UPGRADE)
    assert [server.inspect(service)["Image"] for service in ("agent", "state")] == [rebuilt, first]

    with unnoticed(server):
        for variable, service in (("LEASEKEEPER_TAG", "agent"), ("STATE_TAG", "state")):
            server.select_new_image(variable, f"next-{service}")
            server.type(UPGRADE.replace("agent", service))
        server.type("docker compose restart agent")
    run("docker", "image", "rm", images["agent"])
