"""docs/RECIPES.md: programs that read files of the agent, as the page shows it."""

import ctypes
import os
import re
import select
import shutil
import socket
import ssl
import subprocess

import pytest
from servers import Process, free_port, wait_until, write_private
from stand import TOP
from recipes import block

CALM = {"default_ttl": "1h", "max_ttl": "24h"}
IN_MOVED_TO = 0x80


def outputs(heading, agent):
    """Return a recipe's outputs and hooks, with the agent's directories in place of the page's."""
    return block(heading, "hcl").replace("/run/leasekeeper/out", agent.out).replace("/etc/", f"{agent.conf}/")


def check(heading, changes):
    """Runs the command of a recipe, and compares; three dots are any characters."""
    command, shown = re.match(r"\$ (.*?)\n(.*)", block(heading, "console"), re.S).groups()
    for old, new in changes.items():
        assert old in command
        command = command.replace(old, new)
    run = subprocess.run(["sh", "-c", command], capture_output=True, text=True, check=False, timeout=60)
    assert run.returncode == 0, run.stdout + run.stderr
    assert re.fullmatch(".*".join(map(re.escape, shown.split("..."))), run.stdout), run.stdout


@pytest.mark.quick
def test_the_mariadb_client_reads_its_login(stand):
    agent = stand.provision(**CALM).make_agent()
    agent.config.db_extra = outputs("The mariadb client", agent).replace("myapp", str(stand.ids.app_group))
    agent.start()
    check("The mariadb client", {"/run/leasekeeper/out": agent.out, "/run/mysqld/mysqld.sock": stand.mariadb.socket})


def test_java_reads_its_keystore(stand):
    if not shutil.which("keytool"):
        pytest.skip("keytool is not installed")
    agent = stand.provision(**CALM).make_agent()
    password = os.path.join(agent.conf, "keystore-password")
    write_private(password, "changeit\n")
    stand.ids.give(password, stand.ids.agent, 0o400)
    agent.config.tls_extra = outputs("Java", agent).replace("myapp", str(stand.ids.app_group))
    agent.start()
    check("Java", {"/run/leasekeeper/out": agent.out, "/etc/keystore-password": password})


def served_certificate(stand, port):
    """Return: what is served there, PEM; nothing while it is being changed. It verifies as a client would: with the root alone."""
    context = ssl.create_default_context(cadata=stand.pair.root_ca)
    try:
        with socket.create_connection(("127.0.0.1", port), timeout=10) as plain:
            with context.wrap_socket(plain, server_hostname="notes.localhost") as tls:
                return ssl.DER_cert_to_PEM_cert(tls.getpeercert(True)).strip()
    except (ConnectionError, ssl.SSLEOFError):
        return ""


@pytest.mark.quick
def test_stunnel_serves_each_certificate(stand):
    """As the agent's user, whose hook reloads it."""
    agent, port, log = stand.provision(**CALM).make_agent(), free_port(), os.path.join(stand.scratch.root, f"{stand.tag}-stunnel.log")
    folder = stand.scratch.folder(f"{stand.tag}-stunnel", agent.uid, 0o700)
    agent.config.tls_extra = outputs("stunnel", agent).replace("/run/stunnel", folder)
    agent.start()
    text = block("stunnel", "ini").replace("/run/leasekeeper/out", agent.out).replace("/run/stunnel", folder)
    write_private(f"{folder}/stunnel.conf", text.replace("8443", str(port)))
    stand.ids.give(f"{folder}/stunnel.conf", agent.uid, 0o400)
    write_private(log, "")
    program = stand.scratch.program(f"{TOP}/build/stunnel4/usr/bin/stunnel4", agent.uid)
    stunnel = Process("stunnel", [*stand.ids.prefix(agent.uid), program, f"{folder}/stunnel.conf"], log)
    try:
        first = stunnel.wait_for("stunnel", lambda: served_certificate(stand, port))  # the first hook may reload it any time
        assert first == stand.secret("tls")["data"]["certificate"].strip()
        agent.ask("POST", "/agent/v1/rotate/tls")
        second = wait_until("stunnel with another one", lambda: (served_certificate(stand, port) or first) != first and
                            served_certificate(stand, port))
        assert second == stand.secret("tls")["data"]["certificate"].strip()
    finally:
        stunnel.stop()


def watch_moves(directory):
    """Return a file that becomes readable when something is moved into the directory, which is the event that Envoy waits for."""
    libc = ctypes.CDLL(None)
    events = os.fdopen(libc.inotify_init1(os.O_CLOEXEC), "rb", buffering=0)
    assert libc.inotify_add_watch(events.fileno(), os.fsencode(directory), IN_MOVED_TO) >= 0
    return events


def test_watcher_of_the_parent_directory_is_notified_of_each_certificate(stand):
    """The test watches and reads the paths as Envoy does with watched_directory, as a member of the directory's group."""
    agent, ids = stand.provision(**CALM).make_agent(), stand.ids
    parent = f"{agent.out}/envoy"
    agent.config.tls_extra = f'directory "{parent}/tls" {{ group = "{ids.app_group}" }}'
    agent.start()

    def as_envoy(*command):
        return subprocess.run([*ids.prefix(ids.app), *command], capture_output=True, text=True, check=True, timeout=60).stdout

    def check_files():
        data = stand.secret("tls")["data"]
        assert as_envoy("cat", f"{parent}/tls/cert.pem").split() == " ".join([data["certificate"], *data["ca_chain"]]).split()
        assert as_envoy("cat", f"{parent}/tls/key.pem").strip() == data["private_key"].strip()
        return data["certificate"]

    first = check_files()
    assert "tls" in as_envoy("ls", parent).split()  # inotify needs read permission
    with watch_moves(parent) as watched, watch_moves(f"{parent}/tls") as default:
        assert agent.ask("POST", "/agent/v1/rotate/tls").status == 202
        assert select.select([watched], [], [], 60)[0]
        assert check_files() != first
        assert not select.select([default], [], [], 0)[0], "watched_directory would not be needed"
