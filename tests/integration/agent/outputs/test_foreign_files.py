"""An output replaces, closes and removes only what the agent may have created, also if its path is mistyped."""

import os
import socket
import stat

import pytest
from daemons import Agent
from servers import wait_until
from vault import FakeVault

LISTENER = 'listener "unix" {{ address = "@/agent.sock" }}\n'
SECRET = LISTENER + 'secret "app" {{\n path = "kv/app"\n allow {{ user = "@UID" }}\n {}\n}}\n'
TEMPLATE = 'template {{\n destination = "{}"\n contents = "{}"\n {}\n}}\n'
OUTPUTS = {
    "file block": SECRET.format('file "@/taken" {}'),
    "file block in place": SECRET.format('file "@/taken" { in_place = true }'),
    "template": SECRET.format("") + TEMPLATE.format("@/taken", "text", ""),
    "writeToFile": SECRET.format("") + TEMPLATE.format("@/out", "{{ writeToFile `@/taken` `` `` `0600` `text` }}", ""),
}
REFUSAL = "which the agent does not replace; use another path, or remove it"


@pytest.fixture
def vault():
    with FakeVault(tls=False) as started:
        started.model.kv["kv/app"] = {"password": "first-password"}
        yield started


@pytest.fixture
def agent(scratch, vault):
    made = Agent(scratch, vault.address)
    yield made
    made.stop()


def unix_socket(path):
    with socket.socket(socket.AF_UNIX) as server:
        server.bind(str(path))


def link_to_directory(path):
    path.with_name("target").mkdir()
    path.symlink_to("target")


def link_to_socket(path):
    unix_socket(path.with_name("target"))
    path.symlink_to("target")


@pytest.mark.quick
@pytest.mark.parametrize(("output", "make"), [("file block", unix_socket), ("file block in place", os.mkfifo), ("template", os.mkfifo),
                                              ("writeToFile", unix_socket), ("file block", link_to_socket),
                                              ("template", link_to_directory)])
def test_output_does_not_replace_a_special_file(agent, output, make):
    path = agent.dir / "taken"
    make(path)
    before = path.lstat().st_ino
    check = agent.configure(OUTPUTS[output]).check()
    assert check.returncode == 1 and f"{path} cannot be used: it is a socket" in check.stdout
    agent.launch().wait_log(REFUSAL)
    assert path.lstat().st_ino == before
    wait_until("degraded health", lambda: agent.health() and agent.status()["health"]["status"] != "ok")
    path.unlink()
    wait_until("the output", path.is_file)


def test_sink_and_backup_do_not_replace_a_fifo(agent):
    agent.words = ["agent"]
    for name in ("sink", "out.bak"):
        os.mkfifo(agent.dir / name)
    (agent.dir / "out").write_text("old")
    proxy = LISTENER.format() + "api_proxy { use_auto_auth_token = true }\n"
    agent.configure(proxy + TEMPLATE.format("@/out", "new", "backup = true"))
    agent.edit("auto_auth {", 'auto_auth {\n sink "file" { config { path = "@/sink" } }').launch()
    agent.wait_log("/sink failed: it is a socket")
    agent.wait_log("/out.bak failed: it is a socket")
    wait_until("the template's file", lambda: agent.read("out") == "new")
    assert (agent.dir / "sink").is_fifo() and (agent.dir / "out.bak").is_fifo()


def test_output_still_replaces_a_link_to_a_file(agent):
    (agent.dir / "target").write_text("theirs")
    (agent.dir / "taken").symlink_to("target")
    (agent.dir / "dangling").symlink_to("nowhere")
    agent.configure(SECRET.format('file "@/taken" {}\n file "@/dangling" {}'))
    assert agent.check().returncode == 0
    assert agent.run("-exit-after-auth") == 0
    assert "first-password" in agent.read("taken") and "first-password" in agent.read("dangling")
    assert agent.read("target") == "theirs" and not (agent.dir / "nowhere").exists()


@pytest.mark.root
def test_planted_fifo_does_not_block_an_output(agent):
    path = agent.dir / "public/out"
    path.parent.mkdir()
    path.parent.chmod(0o1777)
    os.mkfifo(path)
    os.chown(path, 64444, 64444)
    agent.configure(SECRET.format(f'file "{path}" {{}}'))
    assert agent.check().returncode == 0
    assert agent.run("-exit-after-auth") == 0
    assert path.is_file()


@pytest.mark.quick
def test_start_sweeps_only_the_temporary_files_of_its_outputs(agent):
    own = [agent.dir / f".{name}.0123456789abcdef" for name in ("app.json", "out", "out.bak")]
    theirs = [agent.dir / name for name in (".dump.2027010412000000", ".out.old.0123456789abcdef")]
    for path in own + theirs:
        path.write_text("text")
    agent.configure(SECRET.format('file "@/app.json" {}') + TEMPLATE.format("@/out", "text", ""))
    assert agent.run("-exit-after-auth") == 0
    assert [path for path in own + theirs if path.exists()] == theirs


def test_directory_that_took_the_place_of_the_link_is_left_alone(agent):
    path = agent.dir / "set"
    assert agent.configure(SECRET.format('directory "@/set" {}')).run("-exit-after-auth") == 0
    path.unlink()
    path.mkdir()
    (path / "password").write_text("theirs")
    (path / "password").chmod(0o644)
    agent.launch().wait_log("the agent must create it as a symbolic link")
    agent.stop()
    assert stat.S_IMODE((path / "password").stat().st_mode) == 0o644

    assert agent.configure(SECRET.format("")).run("-exit-after-auth") == 0
    assert agent.read("set/password") == "theirs"
    assert not list(agent.dir.glob(".set.*")), "the agent's own sets still hold the secret"


NOT_REMOVED = "was not removed, because it is no longer what the agent wrote"


@pytest.mark.parametrize("restore", ["true", "false"])
def test_removed_block_takes_a_file_that_its_hook_has_edited(agent, restore):
    hook = 'on_change { exec = ["sh", "-c", "chmod u+w @/edited @/opened && echo more >>@/edited"] }'
    files = "".join(f'file "@/{name}" {{ restore = {restore} }}\n' for name in ("edited", "opened"))
    assert agent.configure(SECRET.format(files + hook)).run("-exit-after-auth") == 0
    assert agent.read("edited").endswith("more\n")
    (agent.dir / "opened").write_text("theirs")
    assert agent.configure(SECRET.format("")).run("-exit-after-auth") == 0
    assert not (agent.dir / "edited").exists()
    assert agent.read("opened") == "theirs" and f"/opened {NOT_REMOVED}" in agent.log()


@pytest.mark.root
def test_unprivileged_agent_leaves_a_file_of_root_that_it_cannot_read(scratch, vault):
    agent = Agent(scratch, vault.address, user=scratch.ids.agent)
    ours, theirs = agent.dir / "ours", agent.dir / "theirs"
    assert agent.configure(SECRET.format('file "@/ours" { perms = "0040" }\n file "@/theirs" {}')).run("-exit-after-auth") == 0
    text = "x" * theirs.stat().st_size
    theirs.unlink()
    theirs.write_text(text)
    theirs.chmod(0o600)
    assert agent.configure(SECRET.format("")).run("-exit-after-auth") == 0
    assert not ours.exists() and theirs.read_text() == text


@pytest.mark.quick
def test_file_that_disappears_with_a_set_is_logged(agent, vault):
    def lost():
        return [line.split("/set/")[1].split()[0] for line in agent.log().splitlines() if " warn " in line and "previous set" in line]

    vault.model.kv["kv/app"] = {"password": "first-password", "retired": "field"}
    agent.configure(SECRET.format('directory "@/set" { perms = "0700"  restore = false }')).start()
    wait_until("the set", (agent.dir / "set").exists)
    (agent.dir / "set/notes").write_text("added")
    vault.model.kv["kv/app"] = {"password": "second-password"}
    agent.ask("POST", "rotate/app")
    agent.wait_log("/set/notes is not one of the secret's files")
    agent.stop()
    assert lost() == ["notes"]

    (agent.dir / "set/.later").write_text("added")
    assert agent.configure(SECRET.format("")).run("-exit-after-auth") == 0
    assert lost() == [".later"] and not os.path.lexists(agent.dir / "set")
