"""Which programs a rotation restarts under leasekeeper exec, in units of each Type=."""

from box import wait_until
from servers import free_port

# It notes each start in the file of its name, listens on the port if it is given one, and runs until the file "stop" exists.
PROGRAM = r"""#!/usr/bin/perl
use IO::Socket::INET;
my ($name, $port) = @ARGV;
my $socket = $port && (IO::Socket::INET->new(LocalAddr => "127.0.0.1:$port", Listen => 1, ReuseAddr => 1) or die $!);
open(my $file, ">>", "/run/programs/$name") or die $!;
print $file "$ENV{V}\n";
close $file;
sleep 1 until -e "/run/programs/stop";
"""
EXEC = "/usr/bin/leasekeeper exec -env V=db.username"
JOBS = {
    **{kind: f"Type={kind}\nExecStart={EXEC} -- /opt/program %N" for kind in ("simple", "exec", "idle", "oneshot")},
    "forking": f"Type=forking\nExecStart=/bin/sh -c '{EXEC} -- /opt/program %N &'",
    # Its job inherits NOTIFY_SOCKET.
    "scheduler": f"Type=notify\nNotifyAccess=all\nExecStart=/bin/sh -c '{EXEC} -- /opt/program %N; exit'",
    "notify": f"Type=notify\nExecStart={EXEC} -- /opt/program %N",
    "migration": f"Type=notify\nNotifyAccess=all\nExecStartPre={EXEC} -- /opt/program %N\nExecStart=systemd-notify --ready",
}


def services():
    return {"worker": f"Type=notify\nExecStart={EXEC} -on-change restart -- /opt/program %N",
            "server": f"ProtectProc=invisible\nExecStart={EXEC} -on-change restart -- /opt/program %N {free_port()}"}


def test_rotation_restarts_services_and_lets_jobs_finish(own_box, debs):
    box, restarted = own_box.box, services()
    units = {**JOBS, **restarted}
    box.install(debs)
    own_box.provision()
    own_box.configure()
    box.put("/opt/program", PROGRAM, "0755")
    for name, settings in units.items():
        box.put(f"/etc/systemd/system/program-{name}.service", f"[Service]\nUser=notes\n{settings}\n")
    box.sh("install -d -o notes /run/programs && systemctl daemon-reload && systemctl start leasekeeperd")
    box.sh("systemctl start --no-block " + " ".join(f"program-{name}" for name in units))

    def starts(name):
        return box.try_sh(f"cat /run/programs/program-{name}").stdout.split()

    wait_until("all programs to start", lambda: all(starts(name) for name in units))
    (old,) = starts("simple")
    box.sh("leasekeeper rotate db")
    wait_until("the services to restart", lambda: all(len(starts(name)) == 2 for name in restarted))
    wait_until("the jobs to notice", lambda: all("letting" in box.messages(f"-u program-{name}") for name in JOBS))
    assert old in own_box.stand.users()

    box.sh("touch /run/programs/stop")
    for name in units:
        box.wait_state(f"program-{name}", "inactive")
    assert {name: starts(name) for name in JOBS} == {name: [old] for name in JOBS}
    wait_until("the old user to be dropped", lambda: old not in own_box.stand.users())
