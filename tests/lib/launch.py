#!/usr/bin/python3 -B
"""launch.py SCRIPT [ARGUMENT...]: runs a script with the import path of pytest.ini.

PYTHONPATH would also reach the Python programs that the script starts.
"""

import configparser
import os
import runpy
import signal
import sys
from pathlib import Path

TESTS = Path(__file__).resolve().parents[1]


def main() -> None:
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    del sys.argv[0]
    script = Path(sys.argv[0]).resolve()
    settings = configparser.ConfigParser()
    settings.read(TESTS / "pytest.ini")
    sys.path[:1] = [str(script.parent), *(str((TESTS / name).resolve()) for name in settings["pytest"]["pythonpath"].split())]
    os.environ.pop("CI", None)  # The agent saves no login in CI.
    # Servers run in their own sessions, so the script must unwind to stop them.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    runpy.run_path(str(script), run_name="__main__")


if __name__ == "__main__":
    main()
