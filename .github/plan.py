"""Reads the names of the nightly suites as a JSON array, and prints the commands in .ci/ that the workflow runs for its event."""

import json
import os
import sys

SID_SUITE = "test-deploy-sid"


def commands(suites: list[str]) -> list[str]:
    if os.environ["GITHUB_REF_TYPE"] == "tag":
        return ["run", *(f"nightly {name}" for name in suites if name != SID_SUITE)]
    nightly = [f"nightly {name}" for name in suites]
    return {"schedule": nightly, "workflow_dispatch": ["run", *nightly]}.get(os.environ["GITHUB_EVENT_NAME"], ["run"])


print(f"commands={json.dumps(commands(json.load(sys.stdin)))}")
