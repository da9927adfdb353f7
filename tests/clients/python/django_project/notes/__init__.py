"""The project's only application."""

import time
from pathlib import Path


def pause(*_):
    """Create the file "paused", and wait until the test deletes it."""
    Path("paused").touch()
    while Path("paused").exists():
        time.sleep(0.05)
