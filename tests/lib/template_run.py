"""A running agent with a test's own template blocks."""

import os
import signal
import subprocess

from servers import Failed, wait_until

import cases  # noqa: E402  (its folder is known only now)


class Run(cases.Case):
    """An agent that stays, on template blocks of the test's own."""

    number = 0
    prefix = ()  # in the place of the program

    def __init__(self, folder, vault, config, requests=()):
        Run.number += 1
        self.folder, self.vault, self.kind, self.process = folder, vault, "leasekeeperd", None
        self.case = {"config": config.replace("@DIR@", folder), "requests": requests}
        self.prepare()

    def command(self):
        command = super().command()[:-1]
        return [*self.prefix, *command[1:]] if self.prefix else command

    def start(self):
        self.process = super().start()
        return self

    def stop(self, number=signal.SIGTERM):
        self.process.send_signal(number)
        return self.process.wait(20)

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
        self.case["config"] = config.replace("@DIR@", self.folder)
        cases.write(os.path.join(self.folder, "agent.hcl"), self.config())
        self.process.send_signal(signal.SIGHUP)
