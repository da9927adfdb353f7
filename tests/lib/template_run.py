"""A running agent with a test's own template blocks."""

import os
import signal
import subprocess

from programs import bao_program
from servers import Failed, wait_until

import cases  # noqa: E402  (its folder is known only now)


class Run(cases.Case):
    """An agent that stays, on template blocks of the test's own."""

    def __init__(self, scratch, vault, config, requests=(), user=None):
        super().__init__(scratch, vault, {"config": config, "requests": requests}, user=user)
        self.kind, self.stop = "leasekeeperd", self.agent.stop
        self._commands = {"leasekeeperd": (self.agent.program, []), "bao": (bao_program(), ["agent"])}

    def start(self):
        self.agent.program, self.agent.words = self._commands[self.kind]
        self.process = self.agent.launch().process.popen
        return self

    def read(self, name):
        try:
            with open(os.path.join(self.folder, "out", name), encoding="utf-8") as f:
                return f.read()
        except FileNotFoundError:
            return None

    def ended(self, code=0):
        assert self.process.wait(60) == code, self.log()
        return self

    def stat(self, name, form):
        return subprocess.check_output(["stat", "--printf", form, os.path.join(self.folder, "out", name)], text=True)

    def wait_for(self, name, seconds=60):
        try:
            return wait_until(name, lambda: self.read(name), seconds)
        except Failed as e:
            raise Failed(f"{e}:\n{self.log()}") from None

    def reload(self, config):
        self.configure(config.replace("@DIR@", self.folder))
        self.process.send_signal(signal.SIGHUP)
