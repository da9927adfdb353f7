"""What leasekeeperd and the reference agent say of the files in tests/data/configs, by their own first lines.

They are the kinds of files with which OpenBao's agent is tested, in words of our own. Where the two judge differently,
docs/MIGRATING.md says why.
"""

import os
import re
import signal
import socket
import subprocess

import oracle
from daemons import Agent, Login, bin_dir
from programs import bao_program, reference_agent
from servers import TOP, free_port, wait_until

FOLDER = os.path.join(TOP, "tests", "data", "configs")
REFUSED = ("error loading configuration", "error validating configuration")
LOCAL_METHODS = {"approle"}  # a cloud login would probe its provider's metadata address


def names():
    return sorted(os.listdir(FOLDER))


def expected(name):
    """Return: {"bao agent": "starts" or "refuses", "leasekeeperd": "works, without KEY, KEY" or "refuses, WHY",
    "MIGRATING.md": words that stand there}, "vault agent" if it differs from "bao agent", and "leasekeeperd agent" if
    compatibility mode judges the file differently."""
    path = os.path.join(FOLDER, name)
    with open(os.path.join(path, "1.hcl") if os.path.isdir(path) else path, encoding="utf-8") as f:
        return dict(re.findall(r"^# ([^:\n]+): (.*)$", f.read(), re.M))


def check_command(name, command, want):
    """Yield each way in which the verdict of "leasekeeperd" or "leasekeeperd agent" differs from want."""
    program, *mode = command.split()
    run = subprocess.run([os.path.join(bin_dir(), program), *mode, "-config", os.path.join(FOLDER, name), "-check=syntax"],
                         capture_output=True, text=True, check=False, timeout=60, env={"PATH": os.environ["PATH"]})
    verdict, _, more = want.partition(", ")
    last = run.stdout.strip()
    if run.returncode != (verdict == "refuses") or last.startswith(("Valid: ", "It works: ")) != (verdict == "works"):
        yield f"{command}: exit code {run.returncode}, not as {verdict!r} wants it: {run.stderr}{last}"
    ignored = set(last.partition(" Ignored: ")[2].rstrip(".").split(", ")) - {"", "nothing"}
    if verdict == "works" and ignored != set(more.removeprefix("without ").split(", ")) - {""}:
        yield f"{command}: without {ignored}, not {more!r}"
    if verdict == "refuses" and more not in run.stderr:
        yield f"{command}: it does not say {more!r}: {run.stderr}"


def our_verdict(name):
    """Return the verdict that is compared with the reference agent's."""
    want = expected(name)
    return want.get("leasekeeperd agent", want["leasekeeperd"])


def check_ours(name):
    """Return: what is wrong, a line each."""
    want = expected(name)
    for command in ("leasekeeperd", "leasekeeperd agent"):
        if command in want:
            yield from check_command(name, command, want[command])
    with open(os.path.join(TOP, "docs", "MIGRATING.md"), encoding="utf-8") as f:
        told = " ".join(f.read().split())
    if our_verdict(name).startswith("works") != (want["bao agent"] == "starts") and want.get("MIGRATING.md", "?") not in told:
        yield "the two judge differently, and docs/MIGRATING.md does not say why"


def their_verdict(name):
    want = expected(name)
    return want.get(reference_agent(), want["bao agent"])


def texts_of(name):
    """Return: {file name: text} of a configuration, which is one file or a directory."""
    path = os.path.join(FOLDER, name)
    texts = {}
    for file in [os.path.join(path, f) for f in sorted(os.listdir(path))] if os.path.isdir(path) else [path]:
        with open(file, encoding="utf-8") as f:
            texts[os.path.basename(file)] = re.sub(r"^#.*\n", "", f.read(), flags=re.M)
    return texts


def is_safe_to_start(name):
    """Return: whether each auth method in the configuration is known to contact nothing but Vault."""
    text = "".join(texts_of(name).values())
    kinds = re.findall(r'\bmethod\s*(?:"([^"]*)"|=?\s*\{\s*type\s*=\s*"([^"]*)")?', text)
    return all((label or key) in LOCAL_METHODS for label, key in kinds)


def confined(name, folder, address):
    """Return: texts_of(name) with an explicit Vault address, with free ports, and with its files inside folder."""
    texts = {}
    for file, text in texts_of(name).items():
        text = re.sub(r'\baddress\s*=\s*"127\.0\.0\.1:\d+"', lambda _: f'address = "127.0.0.1:{free_port()}"', text)
        text = re.sub(r'\baddress\s*=\s*"https?://[^"]*"', f'address = "{address}"', text)
        texts[file] = re.sub(r'"/(?:etc|run)/app\b', f'"{folder}', text)
    whole = "".join(texts.values())
    if not re.search(r"^vault\b", whole, re.M):
        texts[min(texts)] += f'vault {{ address = "{address}" }}\n'
    elif f'"{address}"' not in whole:
        raise ValueError(f"{name}: its vault block needs an address, or the reference agent would use its default")
    return texts


def check_theirs(scratch, name):
    """The same of the reference agent, which has no -check: it is started on a confined copy, and stopped once it runs."""
    if not is_safe_to_start(name):
        return
    # The socket is bound but does not listen: the port is ours, and every connection to it is refused.
    with socket.socket() as nobody, oracle.closing_agents():
        nobody.bind(("127.0.0.1", 0))
        agent = Agent(scratch, f"http://127.0.0.1:{nobody.getsockname()[1]}", program=bao_program(), mode="agent", login=Login(""))
        config = agent.dir / "config"
        config.mkdir()
        for file, text in confined(name, agent.dir, agent.address).items():
            (config / file).write_text(text, encoding="utf-8")
        agent.config_file = config if os.path.isdir(os.path.join(FOLDER, name)) else config / name
        agent.before = ["env", "-C", agent.conf]
        agent.launch()
        wait_until("the agent to start or exit", lambda: not agent.process.running() or "agent started" in agent.log().lower())
        agent.stop(signal.SIGKILL)
    said = agent.log()
    verdict = "refuses" if any(text in said for text in REFUSED) else "starts"
    if verdict != their_verdict(name):
        yield f"it {verdict}: {said}"
