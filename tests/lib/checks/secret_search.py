"""Finds secrets in a process's memory and in the agent's state."""

import json
import os
import re

import pytest

from oracle import SANITIZED


def read_bytes(path):
    with open(path, "rb") as f:
        return f.read()


def require_access(pid):
    """Skip the test if it lacks the privilege to look into that process, as root does in a default container."""
    try:
        open(f"/proc/{pid}/environ", "rb").close()
    except PermissionError:
        pytest.skip("needs root with CAP_SYS_PTRACE")


def memory(pid):
    """All that a process has mapped and may read."""
    require_access(pid)
    chunks = []
    with open(f"/proc/{pid}/maps", encoding="utf-8") as maps, open(f"/proc/{pid}/mem", "rb", 0) as mem:
        for line in maps:
            span, rights = line.split()[:2]
            if "r" not in rights or line.rstrip().endswith(("[vvar]", "[vsyscall]", "[vvar_vclock]")):
                continue
            start, end = (int(x, 16) for x in span.split("-"))
            if end - start > 1 << 30 or SANITIZED and end - start >= 1 << 28:  # a sanitizer's shadows
                continue
            try:
                mem.seek(start)
                chunks.append(mem.read(end - start))
            except (OSError, ValueError):
                continue
    return b"\0".join(chunks)


def helper_of(agent):
    """Return: the process that runs programs for it."""
    with open(f"/proc/{agent.process.pid}/task/{agent.process.pid}/children", encoding="ascii") as f:
        return int(f.read().split()[0])


def agents_token(stand):
    """The token's bytes, found where they must be: in the agent."""
    found = {t.decode() for t in re.findall(rb"\bs\.[A-Za-z0-9]{24}\b|hvs\.[\w-]{24,}", memory(stand.agent.process.pid))}
    alive = [t for t in found if stand.vault.with_token(t).raw("GET", "auth/token/lookup-self")[0] == 200]
    assert alive, "the agent's memory was not read well enough to find its own token"
    return alive


def saved_secret_id(stand):
    """The secret-id that was unwrapped, as the state keeps it for the next login."""
    with open(os.path.join(stand.agent.state, "tokens.json"), encoding="utf-8") as f:
        return json.load(f)["content"]["kept"]


def what_is_left(pid, secrets):
    """Return: the names of those of {name: bytes} of which fifteen bytes are there, as registers and freed blocks keep them."""
    seen = memory(pid)
    return {name for name, value in secrets.items() if any(value[i:i + 8] in seen for i in range(0, len(value) - 7, 8))}
