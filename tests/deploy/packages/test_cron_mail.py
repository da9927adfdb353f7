"""OPERATING.md's cron line under a real cron, with the package and after make install."""

import re

import pytest

from box import INSTALL, derive_image, wait_until
from operating import code
from test_from_source import running  # noqa: F401

MAIL = "/var/tmp/mail"


@pytest.fixture
def image(image):
    return derive_image(image, f"apt-get update -qq; {INSTALL} cron make")


@pytest.fixture
def packaged(own_box, debs):
    own_box.box.install(debs)
    own_box.provision()
    own_box.configure()
    own_box.start()


@pytest.mark.parametrize("installation", ["packaged", "running"], ids=["package", "make-install"])
def test_cron_sends_mail_only_while_the_agent_fails(own_box, request, installation):
    request.getfixturevalue(installation)
    box = own_box.box
    box.put("/usr/sbin/sendmail", f"#!/bin/sh\ncat >>{MAIL}\n", "0755")
    box.sh("rm -f /etc/crontab /etc/cron.d/*")

    def mail_of_next_run():
        """Debian's cron closes the job's session after it has sent the mail."""
        def sessions(state):
            return box.messages("-t CRON").count(f"session {state}")
        wait_until("a running job to end", lambda: sessions("closed") == sessions("opened"))
        box.sh(f": >{MAIL}")
        before = sessions("opened")  # One of these jobs may have lost its mail just now.
        wait_until("the job to run", lambda: sessions("closed") > before, 180)
        return box.sh(f"cat {MAIL}")

    box.sh("systemctl stop notesd leasekeeperd.socket leasekeeperd")
    box.put("/etc/cron.d/leasekeeper", re.sub(r"^\S+(?= \* \* \* \* )", "*", code("without Prometheus", "PATH="), flags=re.M))
    mail = mail_of_next_run()
    assert "To: ops@example.org" in mail and "/run/leasekeeper/agent.sock" in mail, mail
    box.sh("systemctl start leasekeeperd")
    assert mail_of_next_run() == ""
