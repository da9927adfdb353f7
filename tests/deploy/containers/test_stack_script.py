"""The decisions of compose/stack.py, with a script in place of docker, and the image names in the shipped files."""

import json
import os
import re
import shutil
import subprocess
import sys

import pytest
import yaml

from box import TOP, run
from compose_stack import one_line, read_page
from servers import free_port

pytestmark = pytest.mark.ci

# It answers as an engine on which no container runs, and records each other command. Compose's `up` fails, which ends `make up`.
DOCKER = """#!/bin/sh
case $* in
version* | "compose version") ;;
info*) echo "$ENGINE" ;;
"volume inspect"*) [ -n "${VOLUME:-}" ] && echo "$VOLUME" ;;
"volume ls"*) echo "${PROJECT_VOLUMES-${RUNNING:+leasekeeper_db-socket}}" ;;
"image inspect mine "*) [ -n "${CONFIG:-}" ] && printf %s "$CONFIG" ;;
"image inspect"*) case " debian:bookworm-slim ${IMAGES:-} " in *" $3 "*) ;; *) exit 1 ;; esac ;;
ps*) for service in ${RUNNING:-}; do echo "id-of-$service $service"; done ;;
*" config") for service in agent vault; do printf '  %s:\\n    user: x\\n    image: %s\\n' $service "$PREFIX/$service:1"; done ;;
*" config --services") echo agent ;;
*) echo "$* ${TMPFS_MORE:-}" | sed 's/^compose -f [^ ]* //; s/ *$//' >>"$CALLS"; [ "${4:-}" != up ] ;;
esac
"""


@pytest.fixture
def script(tmp_path):
    """Return a function that runs a copy of stack.py, and returns the result and the recorded commands."""
    shutil.copytree(os.path.join(TOP, "compose"), tmp_path / "compose")
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    calls = tmp_path / "calls"

    def run_script(command, **variables):
        calls.write_text("")
        env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "CALLS": str(calls), "ENGINE": "6.1.0 []", "PREFIX": "localhost/leasekeeper",
               **{name: str(free_port()) for name in ("NOTES_PORT", "NOTES_TLS_PORT", "PROMETHEUS_PORT")}, **variables}
        done = subprocess.run([sys.executable, "-B", tmp_path / "compose/stack.py", *command.split()], env=env, capture_output=True,
                              text=True, check=False)
        return done, calls.read_text().splitlines()
    return run_script


@pytest.mark.parametrize(("value", "deletes"), [("1", True), ("yes", True), ("", False), ("0", False), ("No", False)])
def test_down_deletes_the_data_only_on_request(script, value, deletes):
    done, [call] = script("down", VOLUMES=value)
    assert done.returncode == 0 and call.endswith(" -v") == deletes


def test_down_refuses_an_unclear_request(script):
    done, calls = script("down", VOLUMES="keep")
    assert "VOLUMES=keep is not valid" in one_line(done.stderr) and not calls


@pytest.mark.parametrize("command", ["down", "up"])
@pytest.mark.parametrize(("running", "volumes"), [("app db", ""), ("", "shop_db-data")])
def test_another_project_of_that_name_is_left_alone(script, command, running, volumes):
    done, calls = script(command, COMPOSE_PROJECT_NAME="shop", RUNNING=running, PROJECT_VOLUMES=volumes, VOLUMES="1")
    assert "project shop exists and is not this stack" in one_line(done.stderr) and not calls


def test_no_command_runs_in_a_container_of_another_project(script):
    done, calls = script("rotate", RUNNING="agent db", PROJECT_VOLUMES="leasekeeper_state")
    assert done.returncode == 1 and not calls
    assert script("rotate", RUNNING="agent db")[1] == ["exec -i id-of-agent leasekeeper rotate"]


def test_down_spares_other_services_in_the_project_of_the_stack(script):
    done, [call] = script("down", COMPOSE_PROJECT_NAME="shop", RUNNING="db web", PROJECT_VOLUMES="shop_db-data shop_vault-seal")
    assert done.returncode == 0 and call.endswith(" down")


@pytest.mark.parametrize(("variables", "has_noswap"), [
    ({"ENGINE": "6.4.0-1-amd64 [name=seccomp,profile=default]"}, True),
    ({"ENGINE": "6.1.0 []"}, False),
    ({"ENGINE": "6.12.1 [name=seccomp,profile=builtin name=rootless]"}, False),
    ({"ENGINE": "6.12.1 []", "VOLUME": "map[o:size=8m]"}, False),
    ({"ENGINE": "6.12.1 []", "VOLUME": "map[o:size=8m,noswap]"}, True),
])
def test_noswap_is_used_if_the_engine_can_mount_it(script, variables, has_noswap):
    assert script("compose ps", **variables)[1] == ["ps ,noswap" if has_noswap else "ps"]


BUILD_VAULT = ["build vault"]


@pytest.mark.parametrize(("variables", "calls"), [
    ({"IMAGES": "localhost/leasekeeper/agent:1"}, BUILD_VAULT),
    ({"IMAGES": "localhost/leasekeeper/agent:1 localhost/leasekeeper/vault:1"}, []),
    ({"IMAGES": "localhost/leasekeeper/agent:1 localhost/leasekeeper/vault:1", "OPENBAO_IMAGE": "other"}, BUILD_VAULT),
    ({"IMAGES": "leasekeeper/agent:1 localhost/leasekeeper/vault:1"}, ["build agent"]),
    ({"PREFIX": "leasekeeper"}, ["build agent vault"]),
    ({"PREFIX": "registry.example/leasekeeper"}, []),
])
def test_up_builds_what_is_missing_unless_a_registry_has_it(script, variables, calls):
    assert script("up", **variables)[1] == [*calls, "up -d"]


def test_up_opens_only_the_shipped_configuration_to_the_containers(script, tmp_path):
    compose = tmp_path / "compose"
    (compose / "agent/token").write_text("a file of the user's")
    run("chmod", "-R", "go=", str(compose))
    script("up")
    opened = set(run("find", ".", "-type", "f", "-perm", "-o=r", "!", "-path", "./vault/ca/*", cwd=compose).split())
    mounted = run("git", "ls-files", "agent/*.hcl", "prometheus/*.yml", "grafana", cwd=os.path.join(TOP, "compose")).split()
    assert opened == {f"./{path}" for path in mounted}
    directories = {parent for path in mounted for parent in (compose / path).parents if compose in parent.parents}
    assert all(directory.stat().st_mode & 0o5 == 0o5 for directory in directories - {compose / "grafana"})


def test_up_does_not_open_a_file_behind_a_link(script, tmp_path):
    private = tmp_path / "private.hcl"
    private.touch(0o600)
    (tmp_path / "compose/agent/agent.hcl").unlink()
    (tmp_path / "compose/agent/agent.hcl").symlink_to(private)
    assert script("up")[1][-1] == "up -d" and private.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(("command", "running", "stopped"), [("rotate", "db vault", "agent"), ("vault-revoke", "db", "vault"),
                                                             ("db-users", "agent vault", "db")])
def test_a_command_names_the_stopped_service_that_it_needs(script, command, running, stopped):
    done, calls = script(command, RUNNING=running)
    assert done.returncode == 1 and not calls
    assert one_line(done.stderr).endswith(f"start {stopped}")


def test_no_shipped_file_names_an_image_on_docker_hub_that_the_project_does_not_own():
    unqualified = re.compile(r"(?:image\W+|IMAGES(?:=|:-)|FROM )leasekeeper\b(?!-)")
    paths = run("git", "ls-files", "compose", "docs/*.md", "README.md", cwd=TOP).split()
    assert [path for path in paths if unqualified.search(read_page(path))] == []


def test_sidecar_builds_only_the_agent_and_makes_a_private_project(script, tmp_path):
    project, ca = tmp_path / "new/myapp", tmp_path / "ca.pem"
    ca.write_text("the CA")
    (tmp_path / "compose/sidecar/agent/secret-id").write_text("of another project")
    done, calls = script("sidecar", DIR="~/new/myapp", HOME=str(tmp_path), APP_IMAGE="mine", APP_GID="33", VAULT_ADDR="https://v:8200",
                         VAULT_CACERT=str(ca))
    assert calls == ["build agent"] and "Set " not in done.stdout
    assert project.stat().st_mode & 0o777 == 0o700
    assert (project / ".env").read_text().split() == ["APP_IMAGE=mine", "APP_GID=33", "AGENT_VAULT_ADDR=https://v:8200",
                                                      "AGENT_VAULT_CACERT=/etc/leasekeeper/vault-ca.pem"]
    assert [(project / "agent" / name).read_text() for name in ("secret-id", "vault-ca.pem")] == ["", "the CA"]
    shipped = run("git", "ls-files", cwd=os.path.join(TOP, "compose/sidecar")).split()
    assert [name for name in shipped if not (project / name).exists()] == []


HTTP = {"ExposedPorts": {"53/udp": {}, "8000/tcp": {}}}
RESTART = ["-on-change", "restart"]


def generate(script, tmp_path, config):
    """Return the output of `make sidecar`, and the service app."""
    done, _ = script("sidecar", DIR=str(tmp_path / "myapp"), APP_IMAGE="mine", CONFIG=json.dumps(config) if config else "")
    assert done.returncode == 0, done.stderr
    return done.stdout, yaml.safe_load((tmp_path / "myapp/compose.yaml").read_text())["services"]["app"]


@pytest.mark.parametrize(("config", "options"), [
    (HTTP, []),
    ({}, []),
    ({"StopSignal": "SIGQUIT"}, ["-restart-signal", "QUIT"]),
    ({"StopSignal": "SIGTERM"}, []),
    ({"StopSignal": "15"}, []),
    ({"StopSignal": "2"}, ["-restart-signal", "INT"]),
    ({"StopSignal": "winch"}, ["-restart-signal", "WINCH"]),
    *(({"StopSignal": name}, ["-restart-signal", "RTMIN+3"]) for name in ("SIGRTMIN+3", "37", "RTMAX-27")),
    ({"StopSignal": "SIGIO"}, ["-restart-signal", "POLL"]),
])
def test_sidecar_declares_the_service_only_in_its_command(script, tmp_path, config, options):
    _, app = generate(script, tmp_path, config | {"Cmd": ["serve"]})
    assert app["entrypoint"][2:] == ["-env", "DB_USER=db.username", "-env", "DB_PASSWORD=db.password", "-entrypoint", ""]
    assert app["command"] == [*RESTART, *options, "--", "serve"]


@pytest.mark.parametrize(("config", "program", "command"), [
    ({"Entrypoint": ["/start", "yes"], "Cmd": None}, ["/start", "yes"], []),
    ({"Entrypoint": [""], "Cmd": ["serve", "80"]}, [], ["serve", "80"]),
    ({"Cmd": ["sh", "-c", 'echo "$A" \\1, [#]\n🦄']}, [], ["sh", "-c", 'echo "$$A" \\1, [#]\n🦄']),
])
def test_sidecar_runs_the_command_of_the_image(script, tmp_path, config, program, command):
    _, app = generate(script, tmp_path, config)
    assert app["entrypoint"][app["entrypoint"].index("-entrypoint") + 1::2] == (program or [""])
    assert app["command"] == [*RESTART, "--", *command]
    assert "environment" not in app
    job = yaml.safe_load((tmp_path / "myapp/compose.yaml").read_text())["services"]["job"]
    assert job["entrypoint"][job["entrypoint"].index("-entrypoint") + 1::2] == (program or [""])
    assert job["command"] == [] and job["profiles"]


@pytest.mark.parametrize(("config", "message"), [(None, "mine is not on this machine"), (HTTP, "mine has no command")])
def test_sidecar_reports_an_unknown_command_and_does_not_fall_back_to_files(script, tmp_path, config, message):
    said, app = generate(script, tmp_path, config)
    assert message in said and (app["entrypoint"][-1], app["command"]) == ("", [*RESTART, "--"])


def test_sidecar_gives_both_services_the_tag_that_it_builds(script, tmp_path):
    script("sidecar", DIR=str(tmp_path / "myapp"), LEASEKEEPER_TAG="mine")
    assert (tmp_path / "myapp/.env").read_text().split()[-2:] == ["LEASEKEEPER_TAG=mine", "STATE_TAG=mine"]


def test_sidecar_accepts_an_empty_directory_and_names_what_is_left_to_set(script, tmp_path):
    project = tmp_path / "myapp"
    project.mkdir(0o755)
    done, _ = script("sidecar", DIR=str(project), BAO_ADDR="http://127.0.0.1:8200")
    assert "Set APP_IMAGE" in done.stdout and "Set AGENT_VAULT_ADDR" in done.stdout and "network_mode: host" in done.stdout
    assert project.stat().st_mode & 0o777 == 0o700 and "AGENT_VAULT_CACERT=\n" in (project / ".env").read_text()


@pytest.mark.parametrize(("variables", "message"), [
    ({"DIR": ""}, "DIR is not set"),
    ({"DIR": "~/compose"}, "is not an empty directory"),
    ({"DIR": "~/docker"}, "is not an empty directory"),
    ({"APP_GID": "www-data"}, "APP_GID=www-data is not a number"),
    ({"VAULT_CACERT": "/nonexistent"}, "correct or unset VAULT_CACERT"),
])
def test_sidecar_refuses_before_it_builds_or_writes(script, tmp_path, variables, message):
    done, calls = script("sidecar", **{"DIR": "~/myapp", "HOME": str(tmp_path), **variables})
    assert done.returncode == 1 and message in one_line(done.stderr)
    assert not calls and not (tmp_path / "myapp").exists()


@pytest.mark.parametrize("path", ["compose/compose.yaml", "compose/sidecar/compose.yaml"])
def test_every_long_running_service_returns_after_a_crash_of_the_engine(path):
    services = yaml.safe_load(read_page(path))["services"]
    assert {service["restart"] for name, service in services.items() if name not in ("provisioner", "job")} == {"always"}


def test_sidecar_does_not_close_an_empty_system_directory(script, tmp_path):
    """The script sees a /mnt of its own."""
    command = f"""mount -t tmpfs -o mode=0755 tmpfs /mnt || exit
        sidecar() {{ DIR=$1 {sys.executable} -B {tmp_path}/compose/stack.py sidecar; }}
        ! sidecar /mnt/ 2>&1 && sidecar /mnt/myapp >/dev/null && stat -c %a /mnt /mnt/myapp"""
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin", "CALLS": str(tmp_path / "calls"), "PREFIX": "localhost/leasekeeper"}
    refusal, *modes = run("unshare", "--mount", "sh", "-c", command, env=env).splitlines()
    assert "/mnt would be closed to all other users" in refusal and modes == ["755", "700"]
