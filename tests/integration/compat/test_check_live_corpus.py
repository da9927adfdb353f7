"""-check=live on what the reference agent has made of each case of the template corpus that uses only KV."""

import json
import os
import re

import cases
import oracle
import pytest
from daemons import Agent
from servers import OpenBao

# Other engines, and outputs that differ from one run to the next.
EXCLUDED = re.compile(r'pki/|database/|transit/|auth/|sys/|timestamp|[",]append|RequestID')
WRITING = ("kv-write-then-read", "write-kv1-nothing")
CLOSING = r"^(\S+) +differs: the mode would change from 0644 to 0640; (?:its command would run; )?other users lose access"


def uses_only_kv(name):
    case = cases.load(f"{name}.json")
    text = json.dumps([case["config"], case.get("files")])
    return case.get("by") != "contract" and not EXCLUDED.search(text)


@pytest.fixture(scope="module")
def server(scratch):
    bao = OpenBao(scratch, "live-check")
    try:
        bao.start()
        for request in cases.load("_provision.json")["base"]:
            cases.send(bao.vault(), *request)
        yield bao
    finally:
        bao.stop()


@pytest.mark.parametrize("name", list(filter(uses_only_kv, cases.names())))
def test_identical_agrees_with_the_reference(scratch, server, name):
    with oracle.closing_agents():
        case = cases.Case(scratch, server.vault(), cases.load(f"{name}.json"), program=server.program, mode="agent")
        assert not case.run()
        ours = Agent(scratch, server.address, mode="agent")
        ours.dir, ours.config_file, ours.env = case.agent.dir, case.agent.config_file, case.agent.env
        stamps, run = case.stamps(), ours.check("-check=live")
        assert case.stamps() == stamps
        closed = sorted(os.path.join(case.folder, "out", file) for file in cases.closed_files(case.case))
        if closed and name not in WRITING:  # The mode is the only difference, and none remains once the files are closed.
            assert run.returncode == (3 if case.code == 0 else 1), run.stdout
            assert sorted(re.findall(CLOSING, run.stdout, re.MULTILINE)) == closed, run.stdout
        for path in closed:
            os.chmod(path, 0o640)
        run = ours.check("-check=live") if closed else run
        assert run.returncode == (0 if case.code == 0 else 1), run.stdout
        identical = re.findall(r"^(\S+) +identical", run.stdout, re.MULTILINE)
        if name in WRITING:
            assert "not rendered: it would write to kv" in run.stdout and not identical
        elif run.returncode == 0:
            assert identical and " 0 not rendered" in run.stdout, run.stdout
        for path in identical:
            with (ours.dir / path).open("ab") as file:
                file.write(b"x")
        assert re.findall(r"^(\S+) +differs: line", ours.check("-check=live").stdout, re.MULTILINE) == identical
