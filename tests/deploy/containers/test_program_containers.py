"""Which programs a rotation restarts when leasekeeper exec is process 1 of a container."""

from box import wait_until
from test_sidecar_restart import sidecar, stand  # noqa: F401

# ruff: noqa: F811

STARTED = '$$| = 1; print "started as $$ENV{DB_USER}\\n"; sleep 1 until -e "/dev/shm/stop"'
LISTEN = "use IO::Socket::INET; my $$socket = IO::Socket::INET->new(LocalPort => 8000, Listen => 1) or die;"
ENTRY_POINT = ["/opt/leasekeeper/leasekeeper", "exec", "-env", "DB_USER=db.username", "-entrypoint", "perl"]


def start_and_rotate(sidecar, *options):
    sidecar.start({"entrypoint": ENTRY_POINT, "command": [*options, "-e", LISTEN + STARTED], "restart": "no"})
    wait_until("the first start", sidecar.starts)
    sidecar.exec("agent", "leasekeeper", "rotate", "db")


def test_service_is_restarted(sidecar):
    start_and_rotate(sidecar, "-on-change", "restart", "--")
    wait_until("the start with the new user", lambda: len(set(sidecar.starts())) == 2)
    assert sidecar.inspect("app")["State"]["Running"]


def test_job_runs_once(sidecar):
    start_and_rotate(sidecar)
    wait_until("exec to let the job finish", lambda: "letting perl finish" in sidecar.log("app"))
    sidecar.try_exec("app", "touch", "/dev/shm/stop")  # The container may end before this command does.
    wait_until("the job to finish", lambda: not sidecar.inspect("app")["State"]["Running"])
    assert (sidecar.inspect("app")["State"]["ExitCode"], len(sidecar.starts())) == (0, 1)
