"""The ways to start the agent's image: our own, and those of HashiCorp's image. The containers have no network."""

import json
import os
import subprocess

import pytest

from box import run

CONFIG = {"vault": {"address": "https://127.0.0.1:1"}, "state_dir": "/dev/shm/state",
          "auto_auth": {"method": {"type": "token_file", "config": {"token_file_path": "/config/token"}}},
          "template": [{"destination": "/dev/shm/out", "contents": '{{ with secret "kv/app" }}{{ .Data.key }}{{ end }}'}]}
INJECTOR = "base64 /config/agent.json | base64 -d > /home/vault/config.json && vault agent -config=/home/vault/config.json"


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


@pytest.mark.parametrize(("options", "command"), [
    ([], []),
    ([], ["-config", "/config/agent.json"]),
    ([], ["agent", "-config=/config/agent.json"]),
    ([], ["vault", "agent", "-config=/config/agent.json"]),
    (["--entrypoint=bao"], ["agent", "-config=/config/agent.json"]),
    (["--entrypoint=/bin/sh", "--user=100:1000"], ["-ec", INJECTOR]),
    (["--env", f"VAULT_LOCAL_CONFIG={json.dumps(CONFIG)}"], ["agent", "-config=/vault/config/local.json"]),
], ids=["default", "options", "agent", "vault", "bao", "injector", "local-config"])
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
        assert size < 41_600_000  # a tenth of Vault 2.0.1's binary
