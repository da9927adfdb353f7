"""Records what `vault agent` renders for each expression of tests/data/templates/_functions.json.

    VAULT=/path/to/vault tests/lib/launch.py tests/integration/compat/record_functions.py [FILE]

The file is a JSON list: the data of a secret, which each expression has as $d, then pairs of an expression and its output, or
null if it fails. To add a case, append a pair with any output and run this script. test_template_functions.c checks the file.
All expressions share $d in Vault Agent, so none may modify it.
"""

import json
import sys
from pathlib import Path

TOP = Path(__file__).resolve().parents[3]

import servers
from daemons import Agent, token_file


def render(scratch: servers.Scratch, server: servers.OpenBao, expressions: list[str]) -> list[str | None]:
    agent = Agent(scratch, server.address, login=token_file(server.vault().token), program=servers.bao_program(), mode="agent")
    directory, agent.config_file = agent.dir, agent.dir / "agent.json"
    # Templates are rendered in order, so the last file shows that all have been tried.
    templates = [{"contents": '{{ with secret "kv/d" }}{{ $d := .Data }}={{ ' + text + " }}{{ end }}",
                  "destination": str(directory / str(i)), "error_fatal": False}
                 for i, text in enumerate([*expressions, "1"])]
    login = {"type": "token_file", "config": {"token_file_path": str(directory / "token")}}
    config = {"vault": {"address": server.address, "ca_cert": server.ca_file}, "auto_auth": {"method": [login]}, "template": templates}
    agent.config_file.write_text(json.dumps(config, ensure_ascii=False))
    agent.launch(env={"TZ": "UTC"})
    try:
        agent.process.wait_for("the last template", (directory / str(len(expressions))).exists)
    finally:
        agent.stop()
    files = [directory / str(i) for i in range(len(expressions))]
    return [file.read_bytes()[1:].decode() if file.exists() else None for file in files]


def main(path: Path) -> None:
    data, *cases = json.loads(path.read_text())
    expressions = [text for text, _ in cases]
    scratch = servers.Scratch("leasekeeper-record")
    server = servers.OpenBao(scratch)
    try:
        server.start()
        server.vault().write("sys/mounts/kv", {"type": "kv"})
        server.vault().write("kv/d", data)
        outputs = render(scratch, server, expressions)
    finally:
        server.stop()
        scratch.remove()
    lines = [json.dumps(item, ensure_ascii=False) for item in [data, *zip(expressions, outputs, strict=True)]]
    path.write_text("[\n" + ",\n".join(lines) + "\n]\n")


if __name__ == "__main__":
    main(Path(sys.argv[1]) if len(sys.argv) > 1 else TOP / "tests" / "data" / "templates" / "_functions.json")
