"""Reads the answers of docs/OPERATING.md, LEAKS.md and MYSQL.md, and runs their commands on a stand."""

import contextlib
import os
import pathlib
import re
import shlex
import subprocess

import pytest

import plain_shell
from daemons import base_env, bin_dir, policy_of
from lease_support import relaunch
from manual import code_in, replace_all
from programs import bao_program
from servers import TOP, Process

PAGE = "docs/OPERATING.md"
PAGES = (PAGE, "docs/LEAKS.md", "docs/MYSQL.md")


def answers():
    """Return the text of each answer by its heading."""
    text = "".join(pathlib.Path(TOP, page).read_text().replace("# ", "## ", 1) for page in PAGES)
    return dict(re.findall(r"^### (.*?)\n(.*?)(?=^##+ |^<a id|\Z)", text, re.M | re.S))


def code(heading, beginning):
    """Return the one code block or inline command with this beginning, from the one answer whose heading contains `heading`."""
    found = [text for title, text in answers().items() if heading in title]
    assert len(found) == 1, f"{len(found)} headings of {PAGES} contain {heading!r}"
    return code_in(found[0], beginning)


@pytest.fixture(autouse=True)
def vault_format(request, host):
    """Give the host's shell VAULT_FORMAT=json. A test that runs twice, because it takes `follow`, has the default format once."""
    is_default = "follow" in request.fixturenames and request.node.callspec.params["follow"] == "once"
    with pytest.MonkeyPatch.context() as patch:
        patch.setitem(host.reader.env, "VAULT_FORMAT", "table" if is_default else "json")
        yield


def shell_arguments(stand, script, **replacements):
    """Return the arguments of subprocess.run() for a script of the page, with the names and users of this stand."""
    agent, names, ids = stand.agent, stand.names, stand.ids
    client = stand.scratch.program(os.path.join(bin_dir(), "leasekeeper"), ids.app)
    script = replace_all(script, {
        stand.scratch.top: stand.scratch.top,  # It begins with /run/leasekeeper if /run is a tmpfs.
        "runuser -u myapp --": shlex.join(ids.prefix(ids.app)), "runuser -u shop --": shlex.join(ids.prefix(ids.stranger)),
        "/run/leasekeeper": agent.run_dir, "/etc/leasekeeper": agent.conf, "role/notes": f"role/{names.role}",
        '== "notes"': f'== "{names.policy}"', "database/creds/notes": names.creds_path, **replacements})
    env = {**base_env(), "PATH": f"{os.path.dirname(client)}:/usr/bin:/bin", "LEASEKEEPER_SOCKET": agent.socket,
           "HOME": stand.scratch.root, "VAULT_ADDR": stand.bao.address, "VAULT_CACERT": stand.bao.ca_file,
           "VAULT_TOKEN": stand.vault.token, "VAULT_FORMAT": "json"}
    return {"args": plain_shell.arguments(script, f'vault() {{ {shlex.quote(bao_program())} "$@"; }}'), "env": env}


def run(stand, script, **replacements):
    arguments = shell_arguments(stand, script, **replacements)
    return subprocess.run(**arguments, cwd="/", capture_output=True, text=True, check=False, timeout=120)


def output_of(stand, script, **replacements):
    done = run(stand, script, **replacements)
    assert done.returncode == 0, done.stderr
    return done.stdout


@contextlib.contextmanager
def background(stand, name, script, **replacements):
    """Yield the Process of a script, and stop it afterwards. The script must `exec` its last command to get the signal."""
    arguments = shell_arguments(stand, script, **replacements)
    job = Process(name, arguments["args"], stand.agent.dir / f"{name}.log", arguments["env"])
    try:
        yield job
    finally:
        job.stop()


def add_blocks(stand, text):
    """Add blocks to the agent's configuration, and write the policy for it."""
    stand.agent.config.secrets = text
    stand.agent.write_config()
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": policy_of(stand.agent.config_file)})


def restart(agent):
    assert agent.stop() == 0
    agent.write_config()
    relaunch(agent)
