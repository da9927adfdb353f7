"""What histories are made with: the agent and two notesd on one table, behind proxies, and all that can strike them."""

import signal

from daemons import App
from provision import Vault
from proxy import Proxy, Way
from servers import free_port, wait_until
import nemesis

NOTESDS = ("one notesd", "the other notesd")


class Chain:
    """lease, longest: the seconds that Vault gives first, and at most. words: for notesd; the rest is the agent's configuration."""

    def __init__(self, stand, seed, lease, longest, token_longest=600, words=(), **config):
        self.stand, self.words = stand, ("--access-log", "off", *words)
        # The ports are none that the kernel gives away while a proxy is down. The database is as if far away: between what it saw
        # and what a client is told, others have time to write.
        self.to_database = Proxy(("127.0.0.1", stand.mariadb.port), ("127.0.0.1", free_port()), seed, Way(jitter=0.003))
        self.to_vault = Proxy(("127.0.0.1", stand.bao.port), ("127.0.0.1", free_port()), seed)
        times = {"default_ttl": lease, "max_ttl": longest, "token_ttl": lease, "token_max_ttl": token_longest}
        stand.provision(quota=False, **{name: f"{seconds}s" for name, seconds in times.items()}, dbinfo={
            "host": "127.0.0.1", "port": self.to_database.port, "database": stand.names.database})
        self.agent = stand.make_agent(grace="3s", mint_burst=50, log_level="info", **config)
        self.agent.address = f"https://127.0.0.1:{self.to_vault.port}"
        self.agent.start()
        stand.start_app(*self.words)
        self.second = App(stand.scratch, self.agent, stand.pair.root_ca, name=f"{stand.tag}-second").start(words=self.words)
        self.apps = [stand.app, self.second]

    def stop(self):
        """The stand stops the rest. Return: what is wrong, as lines."""
        code = self.second.stop()
        self.to_database.close()
        self.to_vault.close()
        return [f"{NOTESDS[1]} ended with {code}"] if code else []

    def wait_ready(self):
        wait_until("all to be well again", lambda: all(app.is_ready() for app in self.apps) and self.agent.health() == 200, 90)

    def bring_near(self):
        self.to_database.way = Way()

    def processes(self):
        """Return: {name: process id} of our daemons that run, and of the agent's helper."""
        found = {}
        for name, part in (("leasekeeperd", self.agent), *zip(NOTESDS, self.apps)):
            process = part.process
            if process and process.running():
                found[name] = process.pid
        if "leasekeeperd" in found:
            with open(f"/proc/{found['leasekeeperd']}/task/{found['leasekeeperd']}/children", encoding="ascii") as f:
                found["the agent's helper"] = int(f.read().split()[0])
        return found

    # What can strike

    def server_faults(self):
        """Our daemons live through these."""
        stand, agent = self.stand, self.agent
        return [
            nemesis.pause("MariaDB", lambda: stand.mariadb), nemesis.pause("OpenBao", lambda: stand.bao),
            nemesis.pause("the agent", lambda: agent),
            *(nemesis.pause(name, lambda app=app: app) for name, app in zip(NOTESDS, self.apps)),
            nemesis.Fault("MariaDB is killed", "MariaDB", lambda: stand.mariadb.stop(signal.SIGKILL), stand.mariadb.start),
            nemesis.Fault("OpenBao is killed", "OpenBao", lambda: stand.bao.stop(signal.SIGKILL), stand.bao.start),
            nemesis.cut("the way to MariaDB", self.to_database), nemesis.hold("the way to MariaDB", self.to_database),
            nemesis.cut("the way to OpenBao", self.to_vault), nemesis.hold("the way to OpenBao", self.to_vault),
            nemesis.Fault("all is replaced", "credentials", nemesis.try_to(self._rotate)),
            nemesis.Fault("leases are revoked", "credentials", nemesis.try_to(self._revoke)),
        ]

    def daemon_faults(self):
        kills = [nemesis.Fault("the agent is killed", "the agent", lambda: self.agent.stop(signal.SIGKILL), self.agent.launch,
                               kills=True)]
        for name, app in zip(NOTESDS, self.apps):
            kills.append(nemesis.Fault(f"{name} is killed", name, lambda app=app: app.stop(signal.SIGKILL),
                                       lambda app=app: app.start(ready=False, words=self.words), kills=True))
        return kills

    def _rotate(self):
        self.agent.ask("POST", "/agent/v1/rotate", timeout=3)

    def _revoke(self):
        """Behind the agent's back."""
        vault = Vault(self.stand.bao.address, self.stand.bao.ca_file, self.stand.vault.token, timeout=3)
        vault.write("sys/leases/revoke-prefix/" + self.stand.names.creds_path, {"sync": True})
