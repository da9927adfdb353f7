"""Twenty seconds of make history: all that can strike, by chance, and every answer of notesd judged."""

import os
import random
import subprocess

import pytest

from stand import TOP

import history
import history_run


@pytest.mark.slow
@pytest.mark.fault(60, recovers=False)  # record() has asked for it, while the proxies were there
def test_a_history_of_faults_can_be_explained(own_stand):
    subprocess.run([os.path.join(TOP, "tests", "integration", "history", "build.sh")], check=True)
    seed = random.SystemRandom().randrange(1 << 31)
    print(f"again: make history SEED={seed} HISTORY_SECONDS=20")
    played, faults = history.record(own_stand, seed, 20)
    assert not faults
    assert not history_run.judge(played, "fault")
