"""The ways to start the agent's image, and the tools that hooks and entry points call in it. The containers have no network."""

import json
import os
import subprocess

import pytest

from box import run

CONFIG = {"vault": {"address": "https://127.0.0.1:1"}, "state_dir": "/dev/shm/state",
          "auto_auth": {"method": {"type": "token_file", "config": {"token_file_path": "/config/token"}}},
          "template": [{"destination": "/dev/shm/out", "contents": '{{ with secret "kv/app" }}{{ .Data.key }}{{ end }}'}]}
INJECTOR = "base64 /config/agent.json | base64 -d > /home/vault/config.json && vault agent -config=/home/vault/config.json"
SU_EXEC = "chown vault /vault/logs && exec su-exec vault vault agent -config=/config/agent.json"
AS_ROOT = ["--user=root", "--cap-add=CHOWN", "--cap-add=SETUID", "--cap-add=SETGID"]
VAULT_BINARY_BYTES = 416_600_000  # Vault 2.0.1 for amd64
# start PATH runs sleep under that path and sets $pid. ended PID prints the signal that ended the process: KILL if none had.
PROCESSES = """
start() {
        mkdir -p "${1%/*}" && ln -sf /bin/sleep "$1"
        "$1" 600 &
        pid=$!
        until [ "$(tr '\\0' ' ' </proc/$pid/cmdline)" = "$1 600 " ]; do sleep 0.01; done
}
ended() {
        kill -KILL "$1" 2>/dev/null || true
        wait "$1" 2>/dev/null || kill -l $?
}
start /tmp/app/nginx; nginx=$pid
start /tmp/app/prometheus-nginx-exporter; exporter=$pid
start /tmp/app/prometheus-nginx-importer; importer=$pid
"""


@pytest.fixture(scope="module")
def agent_image(images):
    return images["agent"]


@pytest.fixture
def docker_options(tmp_path):
    tmp_path.chmod(0o755)
    for name, text in (("agent.json", json.dumps(CONFIG)), ("agent.hcl", json.dumps(CONFIG)), ("token", "not-a-token")):
        (tmp_path / name).write_text(text, encoding="ascii")
        (tmp_path / name).chmod(0o644)
    return ["--network=none", "--cap-drop=ALL", "-v", f"{tmp_path}:/config:ro", "-v", f"{tmp_path}:/etc/leasekeeper:ro"]


@pytest.fixture
def shell(agent_image, docker_options):
    """Return a function that runs a script in a new container, and returns the lines of its output and error output."""
    def run_script(script, *options):
        command = ["timeout", "120", "sh", "-ec", 'exec 2>&1; eval "$SCRIPT"']  # pgrep -f would find a script in argv.
        return run("docker", "run", "--rm", *docker_options, *options, f"--env=SCRIPT={script}", agent_image, *command).splitlines()
    return run_script


@pytest.mark.parametrize(("options", "command"), [
    ([], []),
    ([], ["-config", "/config/agent.json"]),
    ([], ["agent", "-config=/config/agent.json"]),
    ([], ["vault", "agent", "-config=/config/agent.json"]),
    (["--entrypoint=bao"], ["agent", "-config=/config/agent.json"]),
    (["--entrypoint=/bin/sh", "--user=100:1000"], ["-ec", INJECTOR]),
    (["--env", f"VAULT_LOCAL_CONFIG={json.dumps(CONFIG)}"], ["agent", "-config=/vault/config/local.json"]),
    (AS_ROOT, ["sh", "-c", SU_EXEC]),
], ids=["default", "options", "agent", "vault", "bao", "injector", "local-config", "su-exec"])
def test_the_daemon_starts_and_receives_sigterm(agent_image, docker_options, options, command):
    container = run("docker", "create", *docker_options, *options, agent_image, *command).strip()
    try:
        attach = ["timeout", "60", "docker", "start", "--attach", container]
        with subprocess.Popen(attach, stderr=subprocess.PIPE, text=True) as output:
            lines = []
            for line in output.stderr:
                lines.append(line)
                if "127.0.0.1" in line:  # the first login has failed, so the daemon handles signals by now
                    break
            assert "127.0.0.1" in lines[-1], lines
            run("docker", "stop", "--time=20", container)
        assert run("docker", "wait", container).strip() == "0"
    finally:
        run("docker", "rm", "--force", container)


def test_the_policy_command_and_other_programs_run(agent_image, docker_options):
    start = ["docker", "run", "--rm", *docker_options, "--env=a.b=c", agent_image]
    assert 'path "kv/app"' in run(*start, "policy", "-config", "/config/agent.json")
    assert "a.b=c" in run(*start, "env").splitlines()
    run(*start, "bash", "-ec", "leasekeeper --version; pkill -0 -x bash; TZ=Asia/Tokyo date +%Z | grep -x JST; type awk touch wget")


def test_the_image_has_a_ca_bundle_and_is_small(agent_image):
    bundle = run("docker", "run", "--rm", "--network=none", agent_image, "cat", "/etc/ssl/certs/ca-certificates.crt")
    assert bundle.count("BEGIN CERTIFICATE") > 100
    if os.uname().machine == "x86_64":
        size = int(run("docker", "image", "inspect", "--format={{.Size}}", agent_image))
        assert size < VAULT_BINARY_BYTES / 10


def test_an_entry_point_fetches_json_with_curl_and_reads_it_with_jq(shell):
    script = """
        busybox httpd -p 127.0.0.1:8200 -h /config
        curl -fsS http://127.0.0.1:8200/agent.json | jq -r '.vault.address | sub("^https://"; "")'
        curl --version | grep -ow https"""
    assert shell(script) == ["127.0.0.1:1", "https"]


def test_su_exec_sets_the_user_the_groups_and_home(shell):
    # The values are the UID, the GID, the supplementary groups and HOME. The caller has GID 7, and vault is a member of group 4000.
    expected = {
        "vault": "100 1000 1000 4000 /home/vault",
        "vault:": "100 1000 1000 4000 /home/vault",
        "100": "100 1000 1000 4000 /home/vault",
        "vault:notes": "100 64014 64014 /home/vault",
        "vault:5678": "100 5678 5678 /home/vault",
        "100:1000": "100 1000 1000 /home/vault",
        "1234": "1234 7 7 /",
        "1234:5678": "1234 5678 5678 /",
        "1234:vault": "1234 1000 1000 /",
        ":notes": "0 64014 64014 /root",
        "root": "0 0 0 /root",
    }
    script = f"""
        echo extra:x:4000:vault >>/etc/group
        for spec in {" ".join(expected)}; do
                HOME=/old su-exec $spec sh -c 'echo $(id -u) $(id -g) $(sed -n s/^Groups://p /proc/$$/status) $HOME'
        done"""
    assert dict(zip(expected, shell(script, *AS_ROOT, "--user=0:7", "--group-add=9"), strict=True)) == expected


def test_su_exec_replaces_itself_and_drops_privileges(agent_image, docker_options):
    start = ["docker", "run", "--rm", *docker_options, *AS_ROOT, "--env=a.b=c", agent_image, "su-exec", "vault"]
    status = [line.split() for line in run(*start, "grep", "-E", "^(Pid|Uid|Gid|CapPrm):", "/proc/self/status").splitlines()]
    assert status == [["Pid:", "1"], ["Uid:", *["100"] * 4], ["Gid:", *["1000"] * 4], ["CapPrm:", "0" * 16]]
    assert "a.b=c" in run(*start, "env").splitlines()


def test_su_exec_runs_nothing_after_an_error(shell):
    expected = {
        "su-exec nosuch echo ran": 'user "nosuch" is not in /etc/passwd',
        "su-exec vault:nosuch echo ran": 'group "nosuch" is not in /etc/group',
        "su-exec 4294967296 echo ran": "the ID 4294967296 is too large",
        "su-exec vault:4294967295 echo ran": "the ID 4294967295 is too large",
        "su-exec vault nosuch": "cannot execute nosuch: No such file",
        "su-exec vault": "usage: su-exec USER[:GROUP] COMMAND",
        "su-exec notes su-exec vault echo ran": "cannot change to 100:1000; start the container as root",
    }
    lines = shell("\n".join(f"{command} || echo $?" for command in expected), *AS_ROOT)
    assert lines[1::2] == ["1"] * len(expected), lines
    for line, message in zip(lines[::2], expected.values(), strict=True):
        assert line.startswith(f"su-exec: {message}")


@pytest.mark.parametrize(("command", "signals"), [
    ("pkill prometheus-nginx-exporter", "KILL TERM KILL"),
    ("/usr/bin/pkill -SIGHUP -x prometheus-nginx-importer", "KILL KILL HUP"),
    ("pkill -1 'nginx$|prometheus-nginx-exporter'", "HUP HUP KILL"),
    ("pkill -HUP nginx", "HUP KILL KILL"),
], ids=["long", "exact", "short-and-long", "short"])
def test_pkill_signals_only_the_named_processes(shell, command, signals):
    # A process that dumps no core is dead once a fatal signal is sent, so the later SIGKILL does not change its status.
    lines = shell(f"{PROCESSES}{command}; for pid in $nginx $exporter $importer; do ended $pid; done")
    assert lines == signals.split()


def test_pgrep_finds_long_names_and_keeps_the_options_of_procps(shell):
    expected = {
        "pgrep prometheus-nginx-exporter": "$exporter",
        "pgrep porter": "$exporter $importer",
        "pgrep -x porter": "status 1",
        "pgrep /tmp/app/nginx": "$nginx",
        "pkill a-process-that-does-not-run 2>&1": "status 1",
        "pgrep app": "status 1",
        "pgrep -o porter": "$exporter",
        "pgrep -n porter": "$importer",
        "pgrep -l exporter": "$exporter prometheus-nginx-exporter",
        "pgrep -a exporter": "$exporter /tmp/app/prometheus-nginx-exporter 600",
        "pgrep -P $$ -u leasekeeper exporter": "$exporter",
        "pgrep -P $nginx exporter": "status 1",
        "pgrep -u root exporter": "status 1",
        "pkill -0 -e exporter": "prometheus-nginx-exporter killed (pid $exporter)",
        "pgrep -x prometheus-ngin": "$exporter $importer",
        "pgrep -f 'app/ngin. 600'": "$nginx",
        "pgrep -d, -i PROMETHEUS": "$exporter,$importer",
        "pgrep pgrep": "status 1",
        "pgrep /bin/bash": "status 1",
        "pkill --signal 0 --count --exact nginx": "1",
        "pkill nginx -0 -e": "nginx killed (pid $nginx)",
        "echo $nginx >/tmp/pid; pkill -0 -c -F /tmp/pid": "1",
        "pkill '(' 2>/dev/null": "status 2",
        "pkill 2>/dev/null": "status 2",
    }
    checks = (f'echo $({command} || echo status $?); echo "{output}"' for command, output in expected.items())
    lines = shell(PROCESSES + "\n".join(checks))
    assert dict(zip(expected, lines[::2], strict=True)) == dict(zip(expected, lines[1::2], strict=True))


def test_pkill_fails_if_it_may_not_signal_the_process(shell):
    lines = shell(f"{PROCESSES}su-exec vault pkill prometheus-nginx-exporter || echo $?; ended $exporter", *AS_ROOT)
    assert "Operation not permitted" in lines[0]
    assert lines[1:] == ["1", "KILL"]


@pytest.mark.ci
def test_the_client_is_static_and_comes_with_its_licences(shell):
    """chroot leaves the client without a C library."""
    script = """
        LEASEKEEPER_CLIENT_DIR=/opt/leasekeeper docker-entrypoint.sh chroot /opt/leasekeeper /leasekeeper --version
        cd /usr/share/doc/leasekeeper
        jq -r '.packages[] | select(.name == "glibc" or .name == "jansson") | .name + " " + .versionInfo' sbom.spdx.json |
                grep -cxFf - client-licenses/README
        ls client-licenses"""
    version, libraries, *files = shell(script, "--user=root", "--cap-add=SYS_CHROOT", "--cap-add=DAC_OVERRIDE")
    assert version.startswith("leasekeeper ") and libraries == "2"
    assert {"LICENSE", "LGPL-2.1", "glibc", "jansson"} <= set(files)


def test_a_client_that_cannot_be_copied_does_not_stop_the_start(shell):
    script = "LEASEKEEPER_CLIENT_DIR=/opt/leasekeeper docker-entrypoint.sh echo started; ls -A /opt/leasekeeper"
    for options in (["--read-only"], ["--tmpfs=/opt/leasekeeper:size=4k,mode=0777"]):
        *_, warning, last = shell(script, *options)
        assert warning.startswith("warning: cannot copy leasekeeper to /opt/leasekeeper") and last == "started"


@pytest.mark.parametrize("words", ["-config /config/agent.json -check", "agent -config=/config/agent.json -check=live", "--version",
                                   "policy -config /config/agent.json"])
def test_inspection_does_not_replace_the_applications_client(shell, words):
    script = f"""echo old >/opt/leasekeeper/leasekeeper
        LEASEKEEPER_CLIENT_DIR=/opt/leasekeeper docker-entrypoint.sh {words} >/dev/null 2>&1 || true
        head -c 4 /opt/leasekeeper/leasekeeper"""
    assert shell(script) == ["old"]
