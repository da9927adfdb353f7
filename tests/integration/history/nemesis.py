"""Faults by a seed: some parts are struck one after the other, and healed one after the other in another order."""

import contextlib
import random
import signal
import threading
import time

from proxy import Way


class Fault:
    """Something that begins and ends. part: what it strikes; a part has one fault at a time."""

    def __init__(self, name, part, begin, end=None, kills=False):
        self.name, self.part, self.begin, self.end = name, part, begin, end or (lambda: None)
        self.kills = kills  # one of our daemons, which then needs all others to begin


def pause(name, part):
    """part: a function that gives what has a process."""
    return Fault(f"{name} stands still", name, lambda: part().process.send(signal.SIGSTOP),
                 lambda: part().process.send(signal.SIGCONT))


def cut(name, proxy):
    """Connections are refused, and those that were there are reset."""
    def begin():
        proxy.reset()
        proxy.down()
    return Fault(f"{name} is refused", name, begin, proxy.up)


def hold(name, proxy):
    """Nothing gets through, and nobody is told; later all arrives."""
    usual, over = proxy.way, threading.Event()

    def begin():
        over.clear()
        proxy.way = Way(watch=lambda direction, data: over.wait() and None)

    def end():
        proxy.way = usual
        over.set()
    return Fault(f"{name} is silent", name, begin, end)


def try_to(do):
    """For what a fault elsewhere may forbid: then there is no such step."""
    def step():
        with contextlib.suppress(Exception):
            do()
    return step


class Nemesis:
    """Carries out episodes until it is told to stop. All that it starts ends with its thread: let that be the main one."""

    def __init__(self, seed, faults, calm=(0.3, 1.5), lasts=(0.2, 2.5)):
        self.chance, self.faults, self.calm, self.lasts = random.Random(f"nemesis {seed}"), faults, calm, lasts
        self.begin, self._began = time.monotonic(), {}
        self.spans = []  # (begin, end, fault); of one that kills it is the end of the whole episode

    def _do(self, action, fault):
        now = time.monotonic()
        print(f"{now - self.begin:7.2f} s  {action:5} {fault.name}", flush=True)
        if action == "begin":
            self._began[fault] = now
        getattr(fault, action)()
        if action == "end" and not fault.kills:
            self.spans.append((self._began.pop(fault), time.monotonic(), fault))

    def episode(self):
        chance = self.chance
        time.sleep(chance.uniform(*self.calm))
        chosen = []
        for _ in range(chance.choice([1, 1, 1, 2, 2, 3, 4])):
            free = [f for f in self.faults if f.part not in [c.part for c in chosen]]
            if free:
                chosen.append(chance.choice(free))
        pauses = [chance.uniform(0, 0.3) for _ in chosen] + [chance.uniform(*self.lasts)] + [chance.uniform(0, 0.5) for _ in chosen]
        healed = chance.sample(chosen, len(chosen))
        try:
            for fault in chosen:
                self._do("begin", fault)
                time.sleep(pauses.pop(0))
            time.sleep(pauses.pop(0))
        finally:
            for fault in [f for f in healed if f in self._began]:
                self._do("end", fault)
                time.sleep(pauses.pop(0) if pauses else 0)
            self.spans += [(began, time.monotonic(), fault) for fault, began in self._began.items()]
            self._began.clear()

    def run(self, seconds):
        while time.monotonic() - self.begin < seconds:
            self.episode()
