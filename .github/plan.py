"""Prints the commands in .ci/ that the workflow runs for its event.

The arguments are the names of the nightly suites and of the release suites, as two JSON arrays.
"""

import json
import os
import sys


def commands(nightly_suites: list[str], release_suites: list[str]) -> list[str]:
    nightly = [f"nightly {name}" for name in nightly_suites]
    if os.environ["GITHUB_REF_TYPE"] == "tag" or os.environ["GITHUB_EVENT_NAME"] == "workflow_dispatch":
        return ["run", *nightly, *(f"nightly release {name}" for name in release_suites)]
    return nightly if os.environ["GITHUB_EVENT_NAME"] == "schedule" else ["run"]


print(f"commands={json.dumps(commands(*map(json.loads, sys.argv[1:])))}")
