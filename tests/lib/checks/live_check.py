"""Runs -check=live, and requires that it changes no file."""

import re
from pathlib import Path

from daemons import Agent
from servers import OpenBao
from vault import FakeVault


def files_of(agent: Agent) -> dict[Path, tuple[int, bytes | bool]]:
    """A directory's change time reveals even a file that was created and removed again. Some agents rewrite agent.hcl at launch."""
    return {path: (path.lstat().st_ctime_ns, path.is_file() and path.read_bytes())
            for top in map(Path, (agent.conf, agent.run_dir, agent.out)) for path in [top, *top.rglob("*")]
            if path.name not in ("log", "agent.hcl")}


def parse_rows(agent: Agent, output: str) -> dict[str, str]:
    return dict(re.findall(r"^(\S.*?)  +(.*)$", output.replace(f"{agent.dir}/", ""), re.MULTILINE))


def run_check(agent: Agent, status: int, *flags: str) -> dict[str, str]:
    """Run the check as the agent's user and through its launch(), and return the rows."""
    agent.config_file.touch()
    before = files_of(agent)
    assert agent.run("-check=live", *flags) == status, agent.log()
    assert files_of(agent) == before
    return parse_rows(agent, agent.log())


def count_revocations(server: OpenBao | FakeVault) -> int:
    path = "auth/token/revoke-self"
    if isinstance(server, FakeVault):
        return len(server.requests(path))
    return sum(entry["type"] == "response" and not entry.get("error") for entry in server.audit_entries(path))
