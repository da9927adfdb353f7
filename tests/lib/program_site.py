"""An agent on real servers, with programs under `leasekeeper exec`, for the tests of wait and of health's reports."""

import contextlib
import json
import os

import provision
from cli import command, in_pipe
from daemons import Agent, base_env
from scene import secret
from servers import Process, wait_until

LISTENER = 'listener "unix" { address = "@SOCKET" }\n'
STARTING = "the agent has just started"
# Appends $V to the file $0 at each start, and runs until it is stopped.
PROGRAM = 'trap : HUP; {script}\necho "$V" >>"$0"; while sleep 0.1; do :; done'


def template(name, contents, *lines):
    return "\n".join(["template {", f'destination = "@/{name}"', f"contents = {json.dumps(contents)}", *lines, "}\n"])


class Site:
    def __init__(self, stand):
        self.stand, self.names = stand.provision(quota=False), stand.names
        self.agent, self.programs = None, []
        self.user_template = f'{{{{ (secret "{self.names.creds_path}").Data.username }}}}'
        self.key_template = f'{{{{ (secret "{self.names.kv1_path}").Data.key }}}}'
        self.write(key="first", other="first")

    def db(self, *lines, name="db", grace="1s"):
        return secret(name, self.names.creds_path, f'grace = "{grace}"', "mint_burst = 10", *lines)

    def api(self, *lines, name="api"):
        return secret(name, self.names.kv1_path, *lines)

    def write(self, **fields):
        self.stand.vault.write(self.names.kv1_path, fields)

    def start(self, *blocks, mode="", listener=LISTENER, **options):
        stand = self.stand
        self.agent = Agent(stand.scratch, stand.bao.address, stand.bao.ca_file, provision.role_id(stand.vault, self.names),
                           provision.secret_id(stand.vault, self.names), mode=mode, **options)
        self.listener = listener.replace("@SOCKET", self.agent.socket)
        if not listener:
            self.agent.socket = str(self.agent.state / "operator.sock")
        self.configure(*blocks).start()

    def configure(self, *blocks):
        return self.agent.configure(self.listener + "".join(blocks))

    def reload(self, *blocks):
        self.configure(*blocks)
        return self.succeed("reload")

    def run(self, *words):
        return in_pipe(self.agent.socket, *words)

    def succeed(self, *words):
        done = self.run(*words)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    def wait(self, *words):
        """Assert that wait succeeds without a word."""
        done = self.run("wait", "-timeout", "50s", *words)
        assert (done.returncode, done.stdout, done.stderr) == (0, "", "")

    def unfinished(self, *words):
        """Return what one check prints, which is empty if it succeeds."""
        done = self.run("wait", "-timeout", "0", *words)
        assert (done.returncode, done.stdout) == (1 if done.stderr else 0, "")
        return done.stderr

    def wait_for_failure(self, text, *words):
        return wait_until(f"wait to report {text!r}", lambda: text in (seen := self.unfinished(*words)) and seen, step=0.1)

    def alarm(self):
        """Return what health -strict prints, which is empty if it succeeds."""
        done = self.run("health", "-strict")
        assert done.returncode == (1 if done.stdout else 0), done.stderr
        return done.stdout

    def wait_for_alarm(self, text):
        alarm = wait_until(f"health to report {text!r}", lambda: text in (seen := self.alarm()) and seen, step=0.1)
        assert alarm.startswith("degraded\n")
        assert self.run("health").returncode == 0
        return alarm

    def wait_for_calm(self):
        wait_until("health to be ok", lambda: not self.alarm(), step=0.2)

    def execute(self, *words):
        log = self.agent.dir / f"exec-{len(self.programs)}.log"
        self.programs.append(Process("exec", command(self.agent.socket, "exec", *words), log, base_env()))
        return self.programs[-1]

    def program(self, *options, script="", name="seen", is_declared=True):
        """Start a service, and wait until the agent knows which versions it has. With is_declared false, it counts as a job."""
        if is_declared and not {"-on-change", "-keep"} & set(options):
            options = ("-on-change", "restart", *options)
        acknowledged = self.acknowledgements()
        process = self.execute(*options, "--", "sh", "-c", PROGRAM.format(script=script), os.fspath(self.agent.dir / name))
        process.wait_for("the program to start", lambda: self.seen(name) and self.acknowledgements() > acknowledged)
        return process

    def acknowledgements(self):
        lines = self.agent.ask("GET", "metrics").text.splitlines()
        return sum(float(line.split()[-1]) for line in lines if 'endpoint="ack"' in line)

    def seen(self, name="seen"):
        return self.agent.read(name).splitlines()

    def wait_for_starts(self, count, name="seen"):
        return self.agent.wait_file(name, count)

    def close(self):
        for process in self.programs:
            (self.agent.dir / "stop").touch()  # A program that lingers after SIGTERM waits for this file.
            process.stop()
            print(process.log_text())


@contextlib.contextmanager
def open_site(stand):
    site = Site(stand)
    try:
        yield site
    finally:
        site.close()
