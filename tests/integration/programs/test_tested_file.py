"""The recipe "Testing a file before it replaces the good one", without systemd. tests/deploy runs it with Debian's unit."""

import contextlib
import http.client
import re
from pathlib import Path

from cli import in_pipe
from manual import replace_all
from program_table import for_rows
from recipes import section
from servers import free_port, wait_until

pytestmark = for_rows("HAProxy")
# HAProxy responds with the database user that its configuration names. It refuses a status that is not a number.
SOURCE = """
global
    maxconn 100
frontend web
    bind 127.0.0.1:{port}
    mode http
    timeout client 30s
    http-request deny if {{ req.hdr(x-key) -m str "{{{{ (secret "{names.kv1_path}").Data.key }}}}" }}
    http-request return status {{{{ (secret "{names.kv1_path}").Data.status }}}} content-type text/plain string {user}
"""


class Site:
    def __init__(self, programs):
        self.programs, self.stand, self.port = programs, programs.stand.provision(quota=False), free_port()
        self.agent, names = self.stand.make_agent(grace="1s", mint_burst=10), self.stand.names
        self.haproxy, self.pid_file = programs.prefix("haproxy") / "usr/sbin/haproxy", f"{self.agent.out}/pid"
        self.good, self.process = Path(self.agent.out, "haproxy.cfg"), None
        source = self.agent.dir / "haproxy.cfg.tpl"
        source.write_text(SOURCE.format(port=self.port, names=names, user=f'{{{{ (secret "{names.creds_path}").Data.username }}}}'))
        source.chmod(0o644)
        (template,) = section("Testing a file before it replaces the good one")
        template = re.sub("on_change .*", section("HAProxy")[2].strip(), template)
        self.agent.config.secrets = replace_all(template, {
            "/run/leasekeeper/out": self.agent.out, "/etc/leasekeeper": self.agent.dir, "/usr/sbin/haproxy": self.haproxy,
            "/run/haproxy.pid": self.pid_file})

    def set_status(self, status):
        self.stand.vault.write(self.stand.names.kv1_path, {"status": status, "key": "blocked"})

    def launch(self):
        self.process = self.programs.start("HAProxy", [self.haproxy, "-W", "-f", self.good, "-p", self.pid_file], self.agent.uid)
        return self.process.wait_for("the first response", self.request)

    def request(self):
        with contextlib.suppress(ConnectionError), contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port)) as client:
            client.request("GET", "/")
            response = client.getresponse()
            return response.status, response.read().decode()
        return None

    def run(self, *words):
        return in_pipe(self.agent.socket, *words)


def test_the_good_file_and_its_user_stay_until_the_fault_is_corrected(programs):
    site = Site(programs)
    site.set_status("200")
    site.agent.start()
    wait_until("the tested file", site.good.exists)
    first = site.launch()
    (user,) = site.stand.users()
    assert first == (200, user) and site.run("wait").returncode == 0
    content = site.good.read_text()

    site.set_status("hunter2")
    assert site.run("rotate", "dbinfo", "db").returncode == 0
    # This takes five times the grace period, after which the user would otherwise be dropped.
    unfinished = site.run("wait", "-timeout", "5s")
    assert unfinished.returncode == 1 and "haproxy.new" in unfinished.stderr
    assert site.run("health").stdout.startswith("degraded")
    assert site.good.read_text() == content and user in site.stand.users()
    assert {path.stat().st_mode & 0o777 for path in site.good.parent.glob("haproxy.*")} == {0o600}
    assert "hunter2" not in site.agent.log()
    site.process.stop()
    assert site.launch() == first

    site.set_status("202")
    assert site.run("rotate", "dbinfo").returncode == 0 and site.run("wait").returncode == 0
    wait_until("the old user to be dropped", lambda: user not in site.stand.users())
    (new,) = site.stand.users()
    wait_until("the corrected configuration", lambda: site.request() == (202, new))


def test_a_lost_field_does_not_replace_the_good_file(programs):
    """HAProxy would accept "<no value>" between the quotes."""
    site = Site(programs)
    site.set_status("200")
    site.agent.start()
    wait_until("the tested file", site.good.exists)
    site.launch()
    assert site.run("wait").returncode == 0
    content = site.good.read_text()

    site.stand.vault.write(site.stand.names.kv1_path, {"status": "202"})
    assert site.run("rotate", "dbinfo").returncode == 0
    unfinished = site.run("wait", "-timeout", "3s")
    assert site.good.read_text() == content
    assert unfinished.returncode == 1 and ".key is missing" in unfinished.stderr

    site.set_status("202")
    assert site.run("rotate", "dbinfo").returncode == 0 and site.run("wait").returncode == 0
    wait_until("the corrected configuration", lambda: (site.request() or [None])[0] == 202)
