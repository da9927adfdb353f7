"""A worker without a port. It records its database user until it gets a signal."""

import signal
import sys

from app import execute

STOP_SIGNALS = {signal.SIGINT, signal.SIGTERM}

signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)
print("started with", *sys.argv[1:])
while not (received := signal.sigtimedwait(STOP_SIGNALS, 0.2)):
    execute("INSERT INTO posts VALUES (CURRENT_USER())")
print("stopped by", signal.Signals(received.si_signo).name)
