"""Controls the preloaded clock of clock.c."""

import os
import signal

from preload import preload


class FakeClock:
    """A wall clock that the agent alone sees, and that can be set."""

    def __init__(self, scene):
        self.folder = os.path.join(scene.agent.run_dir, "clock")
        os.mkdir(self.folder)
        self.offset, self.slept, self.bell = (os.path.join(self.folder, name) for name in ("offset", "slept", "bell"))
        for path in (self.offset, self.slept):
            with open(path, "w", encoding="ascii") as f:
                f.write("0")
        os.mkfifo(self.bell)
        scene.scratch.ids.give(self.folder, scene.agent.uid, 0o700)
        for path in (self.offset, self.slept, self.bell):
            scene.scratch.ids.give(path, scene.agent.uid, 0o600)
        self.env = {"LD_PRELOAD": preload("clock"), "FAKE_CLOCK": self.folder}
        self.agent = scene.agent

    def sleep(self, seconds):
        """The machine sleeps for so long. All clocks but CLOCK_MONOTONIC go on, and the kernel says that the wall clock has moved."""
        with open(self.slept, "r+", encoding="ascii") as f:
            f.write(f"{seconds:<20d}")
        self.agent.process.send(signal.SIGRTMIN)
        self.set(seconds)

    def set(self, seconds):
        with open(self.offset, "r+", encoding="ascii") as f:
            f.write(f"{seconds:<20d}")
        fd = os.open(self.bell, os.O_WRONLY | os.O_NONBLOCK)
        os.write(fd, b"x")
        os.close(fd)
