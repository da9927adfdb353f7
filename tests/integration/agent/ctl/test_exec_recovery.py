"""A server under leasekeeper exec -relay whose database user was revoked, and servers that fail for other reasons."""

import subprocess
import time
from datetime import datetime
from pathlib import Path

import pytest

from daemons import base_env, bin_dir
from lease_support import status_of
from servers import wait_until
from test_exec_relay import OVERLAP, Service

FAILED = "failed"
FIRST_CHECKS = 5  # The passes that make a process ready.


class DatabaseService(Service):
    """database_server.py under leasekeeper exec."""

    def launch(self, *options, **keywords):
        program = ("/usr/bin/python3", "-B", str(Path(__file__).with_name("database_server.py")), str(self.stand.mariadb.socket))
        super().launch("-env", "PASSWORD=db.password", *options, program=program, **keywords)

    def settle(self, *options):
        """Start the server, and return its user once its first check is over. The restart delay would outlast any wait."""
        user = self.start(*options, "-restart-delay", "5m")
        wait_until("the first check", lambda: self.checks(0) == FIRST_CHECKS)
        return user

    def revoke(self):
        self.stand.vault.write(f"sys/leases/revoke-prefix/{self.stand.names.creds_path}", {"sync": True})

    def wait_for_recovery(self, old):
        return self.process.wait_for("a working user", lambda: (user := self.get()) not in (old, FAILED) and user)

    def reports(self):
        return self.stand.agent.process.log_text().count("suspect")

    def health(self):
        return self.stand.agent.ask("GET", "health").text


@pytest.fixture
def service(stand, tmp_path):
    service = DatabaseService(stand, tmp_path).start_agent(grace="30m")
    yield service
    if service.process:
        service.process.stop()
        print(service.process.log_text())


def test_server_recovers_from_a_revocation(service):
    old = service.settle(*OVERLAP)
    service.revoke()
    assert service.get() == FAILED
    service.wait_for_only(service.wait_for_recovery(old))
    assert (service.stand.mints(), len(service.starts())) == (2, 2)


@pytest.mark.parametrize("options", [(), ("-overlap", "port")], ids=" ".join)
def test_error_reveals_a_revocation_without_a_check(service, options):
    old = service.start(*options)
    service.revoke()
    service.wait_for_only(service.wait_for_recovery(old))
    assert service.reports() > 0 and (service.stand.mints(), len(service.starts())) == (2, 2)


def test_lease_of_a_connected_exec_is_looked_up_within_a_minute(service):
    def seconds_to_lookup():
        status = status_of(service.stand.agent, "db")
        assert status["next_action"] == "look-up"
        return datetime.fromisoformat(status["next_action_at"]).timestamp() - time.time()

    assert seconds_to_lookup() > 300
    service.start()
    wait_until("an early lookup", lambda: seconds_to_lookup() <= 61)
    service.stand.agent.stop()
    service.stand.agent.start()
    wait_until("an early lookup after the restart", lambda: status_of(service.stand.agent, "db")["next_action"] == "look-up"
               and 20 < seconds_to_lookup() <= 61)


@pytest.mark.parametrize("options", [OVERLAP, ()], ids=" ".join)
def test_server_that_exits_on_a_refused_login_recovers(service, options):
    old = service.start(*options)
    service.process.stop()
    service.revoke()
    (service.dir / "migrates").touch()
    service.launch(*options)
    assert service.exit_status() == 3
    wait_until("a new user", lambda: service.stand.users() - {old})
    service.launch(*options)
    wait_until("the third start", lambda: len(service.starts()) == 3)
    assert service.stand.users() == {service.get()} and service.stand.mints() == 2


@pytest.mark.slow
def test_server_that_never_becomes_ready_recovers(service):
    old = service.start(*OVERLAP)
    service.process.stop()
    service.revoke()
    (service.dir / "migrates").touch()
    (service.dir / "retries").touch()
    service.launch(*OVERLAP)
    wait_until("a successor", lambda: len(service.starts()) == 3, 120)
    service.wait_for_only(service.wait_for_recovery(old))


@pytest.mark.parametrize("options", [("-on-change", "restart"), ()], ids=["worker", "job"])
def test_failure_of_a_program_without_a_relay_reveals_a_revocation(service, options):
    stand = service.stand
    (old,) = stand.users()
    service.revoke()
    command = [f"{bin_dir()}/leasekeeper", "-socket", stand.agent.socket, "exec", "-env", "U=db.username", *options, "--", "false"]
    assert subprocess.run(command, env=base_env(), check=False).returncode == 1
    assert "crashed" not in service.health() + stand.agent.log()
    wait_until("a new user", lambda: stand.users() - {old})
    assert stand.mints() == 2


def test_server_that_drops_its_connections_recovers_from_a_revocation(service):
    old = service.settle(*OVERLAP)
    (service.dir / "abort").touch()
    service.revoke()
    with pytest.raises(ConnectionError):
        service.get()
    wait_until("a new process", lambda: len(service.starts()) == 2)
    wait_until("its checks", lambda: service.checks(1) == FIRST_CHECKS)
    assert service.get() not in (old, FAILED)


@pytest.mark.ci("a request waits for the successor for at most 10 s")
def test_requests_wait_for_the_successor_after_revoke_and_rotate(service):
    old = service.settle(*OVERLAP)
    with service.connect() as kept:
        service.revoke()
        service.rotate()
        assert service.get(connection=kept) == FAILED
        service.wait_for_note("starting a second")
        new = service.get(connection=kept)
    assert new not in (old, FAILED)
    service.wait_for_only(new)


def test_rotation_holds_no_request_if_the_check_fails_with_a_valid_lease(service):
    """A hold would skip the restart delay, and start a successor."""
    user = service.settle(*OVERLAP)
    (service.dir / "maintenance").touch()
    assert service.get() == FAILED
    wait_until("the report", service.reports)
    (service.dir / "maintenance").unlink()
    service.rotate()
    wait_until("the next check", lambda: service.checks(0) > FIRST_CHECKS + 1)
    assert (service.get(), len(service.starts())) == (user, 1)


def test_restart_without_overlap_skips_its_delay_after_a_lost_lease(service):
    old = service.start("-restart-delay", "5m")
    service.revoke()
    agent = service.stand.agent
    version = agent.ask("GET", "secrets/db?consumer=other").json()["version"]
    assert agent.ask("POST", "secrets/db/reject", {"consumer": "other", "version": version, "reason": "suspect"}).status == 202
    service.wait_for_only(service.wait_for_recovery(old))


@pytest.mark.ci("the new user must exist before the check times out")
def test_check_that_hangs_also_reveals_a_revocation(service):
    service.settle(*OVERLAP)
    (service.dir / "stuck").touch()
    service.revoke()
    assert service.get() == FAILED
    wait_until("a new user", lambda: service.stand.mints() == 2, 25)  # The check itself times out after 30 s.


def test_one_broken_route_costs_one_check(service):
    user = service.settle(*OVERLAP)
    assert service.get("/bug") == FAILED
    wait_until("the repeated check", lambda: service.checks(0) > FIRST_CHECKS)
    assert service.get() == user
    assert (service.checks(0), service.reports(), len(service.starts())) == (FIRST_CHECKS + 1, 0, 1)


@pytest.mark.parametrize("end", ["acknowledgement", "rotation", "disconnection"])
def test_report_of_a_failing_check_ends(service, end):
    stand = service.stand
    watch = stand.watch("db", consumer="server")
    report = {"consumer": "server", "version": watch.wait_for_version("db", 1)["version"]}

    def post(verb, **fields):
        return stand.app_peer.ask(stand.agent.socket, "POST", f"/agent/v1/secrets/db/{verb}", {**report, **fields}).status

    assert post("reject", reason="suspect") == 202
    assert "fails its check" not in service.health()
    assert post("reject", reason="suspect", failing=True) == 202
    assert "a program fails its check" in service.health()
    assert "fails its check" not in str(stand.agent.ask("GET", "status").json()["unfinished"])
    {"acknowledgement": lambda: post("ack"), "rotation": service.rotate, "disconnection": watch.stop}[end]()
    wait_until("the report to end", lambda: "fails its check" not in service.health())


@pytest.mark.slow
def test_maintenance_degrades_health_until_it_ends_and_restarts_nothing(service):
    user = service.settle("-overlap", "/health?token=opensesame")
    (service.dir / "maintenance").touch()
    assert service.get() == FAILED
    service.wait_for_note("fails its check of /health (")
    service.wait_for_state("degraded")
    assert "a program fails its check" in service.health()
    (service.dir / "maintenance").unlink()
    service.wait_for_state("valid")
    assert (service.get(), service.stand.mints(), len(service.starts())) == (user, 1, 1)
    assert "opensesame" not in service.process.log_text()


@pytest.mark.slow
def test_requests_stop_waiting_for_a_successor_that_fails_too(service):
    old = service.settle(*OVERLAP)
    (service.dir / "maintenance").touch()
    service.rotate()
    assert service.get() == FAILED
    service.wait_for_note("starting a second")
    assert service.get() == FAILED
    assert "is not ready" not in service.process.log_text()  # The successor has 30 s, but the request has waited only for 10 s.
    (service.dir / "maintenance").unlink()
    service.wait_for_only(service.wait_for_recovery(old))
