"""An unprivileged agent that has only CAP_CHOWN gives its files to another user."""

import os
import signal
from pathlib import Path

import pytest
from capabilities import with_cap_chown
from lease_support import CALM
from servers import wait_until

pytestmark = [pytest.mark.vault, pytest.mark.root]
READER = 4242


def agent_with_cap_chown(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.prefix = with_cap_chown(agent.prefix)
    return agent


def test_keys_belong_to_their_reader_and_old_ones_are_removed(stand):
    agent = agent_with_cap_chown(stand)
    out = Path(agent.out)
    agent.config.tls_extra = f'directory "{out}/tls" {{ user = "{READER}" }}  file "{out}/tls.pem" {{ user = "{READER}" }}'
    agent.config.top_extra = f'template {{ destination = "{out}/text"  contents = "x"  user = "{READER}"  perms = "0600" }}'
    agent.start()
    for name, mode in {"tls": 0o500, "tls/key.pem": 0o400, "tls.pem": 0o400, "text": 0o600}.items():
        status = (out / name).stat()
        assert (status.st_uid, status.st_mode & 0o777) == (READER, mode), name
    for _ in range(3):  # The agent cannot read the directory, so each start replaces it.
        before = os.readlink(out / "tls")
        agent.stop()
        agent.launch().wait_ready()
        assert os.readlink(out / "tls") != before
    assert len(list(out.glob(".tls.*/key.pem"))) == 2
    agent.config.tls_extra = ""
    agent.write_config()
    agent.process.popen.send_signal(signal.SIGHUP)
    wait_until("the keys to be removed", lambda: os.listdir(out) == ["text"])


def test_failed_write_leaves_no_key_in_a_sticky_directory(stand):
    agent = agent_with_cap_chown(stand)
    shared = Path(agent.scratch.folder(f"{agent.name}-shared", 0, 0o1777))
    agent.config.tls_extra = f'file "{shared}/tls.pem" {{ user = "{READER}" }}'
    agent.start(ready=False).wait_log("Operation not permitted")
    agent.stop()
    assert os.listdir(shared) == []


def test_error_of_a_template_names_the_missing_capability(stand):
    stand.provision(**CALM)
    agent = stand.make_agent()
    agent.config.top_extra = f'template {{ destination = "{agent.out}/text"  contents = "x"  user = "{READER}" }}'
    agent.start(ready=False).wait_log("give the agent CAP_CHOWN")
