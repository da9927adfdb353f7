"""The readers of the format dotenv in CONFIGURATION.md's table. ../agent/outputs/test_formats.py covers the other rows."""

import itertools
import json
import subprocess
from pathlib import Path

import pytest

from scene import secret
from servers import TOP

BIN = Path(TOP, "build/programs/env_readers/bin")


def strings(alphabet):
    return ["".join(letters) for length in range(4) for letters in itertools.product(alphabet, repeat=length)]


VALUES = ["pa$sword1", "$HOME `id` $(id)", "first\nB=c\n# third\n", '{"a": "b\\n"}', "ä€🔑\u2028\x85", *strings("'#= \t\nn"),
          *(text for text in strings('"\\`$# n') if "\\\\" not in text and not text.endswith("\\"))]


def run(file, *command):
    return json.loads(subprocess.run(command, cwd=file.parent, env={"HOME": str(file.parent)}, stdout=subprocess.PIPE, check=True,
                                     timeout=60).stdout)


def python_dotenv(file):
    return run(file, Path(TOP, "build/clients/bin/python"), "-c",
               f"import dotenv, json; print(json.dumps(dotenv.dotenv_values('{file}')))")


def node_env_file(file):
    return run(file, BIN / "node", f"--env-file={file}", "-p", "JSON.stringify(process.env)")


def npm_dotenv(file):
    module = Path(TOP, "build/programs/dotenv/node_modules/dotenv")
    return run(file, BIN / "node", "-p", f"JSON.stringify(require('{module}').parse(fs.readFileSync('{file}')))")


def compose(file):
    """`config` needs no engine. It prints a Compose file, in which each dollar sign is doubled."""
    (file.parent / "compose.yaml").write_text(json.dumps({"name": "x", "services": {"app": {"image": "x", "env_file": file.name}}}))
    config = run(file, BIN / "docker-compose", "-H", f"unix://{file.parent}/no-engine", "config", "--format=json")
    return {name: value.replace("$$", "$") for name, value in config["services"]["app"]["environment"].items()}


def shell(file):
    return run(file, "/bin/sh", "-aec", '. "$0"; exec "$@"', file, BIN / "node", "-p", "JSON.stringify(process.env)")


@pytest.mark.parametrize("reader", [python_dotenv, node_env_file, npm_dotenv, compose, shell])
def test_dotenv_values_are_read_back_unchanged(scene, reader):
    file = Path(scene.agent.out, "app.env")
    scene.model.kv["kv/app"] = fields = {f"V{number}": value for number, value in enumerate(VALUES)}
    scene.start(secret("app", "kv/app", f'file "{file}" {{ format = "dotenv" }}'))
    assert {name: value for name, value in reader(file).items() if name.startswith("V")} == fields
