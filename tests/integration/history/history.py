"""make history: clients write down what they asked of two notesd and what came of it, while a nemesis is at work; the checker judges.

HISTORY_SECONDS (60), SEED (by chance). The same seed gives the same requests and faults in the same order.
"""

import sys

import history_run
from chain import Chain
from clients import History, read_all, recorded_load, unexpected
from nemesis import Nemesis


def record(stand, seed, seconds):
    """Return: the history, and what is wrong without a look at it."""
    faults, chain = [], Chain(stand, seed, 20, 60, words=("--db-wait", "2s"), certificate_ttl="30s")
    history = History()
    try:
        with recorded_load(seed, chain.apps, history) as load:
            Nemesis(seed, chain.server_faults() + chain.daemon_faults()).run(seconds)
            chain.wait_ready()
        chain.bring_near()
        faults += unexpected(load.log) + read_all(chain.apps, history) + history_run.ask_oracle(stand)
    finally:
        faults += chain.stop()
    return history, faults


def main():
    seconds = history_run.setting("HISTORY_SECONDS", 60)

    def play(stand, seed):
        history, faults = record(stand, seed, seconds)
        return faults + history_run.judge(history, "history")
    return history_run.run("history", f" HISTORY_SECONDS={seconds}", play)


if __name__ == "__main__":
    sys.exit(main())
