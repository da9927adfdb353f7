"""Which jobs the GitHub workflow runs for each event, and which of them a release waits for."""

import json
import os
import re

import pytest

from box import TOP, run
from manifests import documents

pytestmark = pytest.mark.ci

JOBS = documents(f"{TOP}/.github/workflows/ci.yaml")[0]["jobs"]


def planned(tmp_path, event, ref_type):
    run("bash", "-ec", JOBS["plan"]["steps"][-1]["run"], cwd=TOP,
        env={**os.environ, "GITHUB_EVENT_NAME": event, "GITHUB_REF_TYPE": ref_type, "GITHUB_OUTPUT": str(tmp_path / "output")})
    return json.loads((tmp_path / "output").read_text().removeprefix("commands="))


def jobs_of(tier):
    """The runner has no Python packages, which -S imitates."""
    command = "nightly" if tier == "nightly" else "nightly release"
    return [f"{command} {name}" for name in json.loads(run("python3", "-BS", f"{TOP}/tests/run.py", "--list", tier))]


def with_prerequisites(job):
    needs = JOBS[job].get("needs", [])
    return {job}.union(*map(with_prerequisites, [needs] if isinstance(needs, str) else needs))


@pytest.mark.parametrize("event", ["push", "pull_request"])
def test_a_change_runs_no_nightly_suite(tmp_path, event):
    assert planned(tmp_path, event, "branch") == ["run"]


def test_each_nightly_suite_is_a_job(tmp_path):
    assert planned(tmp_path, "schedule", "branch") == jobs_of("nightly")


@pytest.mark.parametrize(("event", "ref_type"), [("push", "tag"), ("workflow_dispatch", "branch")])
def test_a_tag_or_a_request_also_runs_the_release_suites(tmp_path, event, ref_type):
    commands = planned(tmp_path, event, ref_type)
    assert commands == ["run", *jobs_of("nightly"), *jobs_of("release")]
    assert "nightly release test-kubernetes" in commands and "nightly test-kubernetes" not in commands


def test_everything_that_is_downloaded_is_pinned():
    steps = [step for job in JOBS.values() for step in job["steps"]]
    assert [step["uses"] for step in steps if "uses" in step and not re.search(r"@[0-9a-f]{40}$", step["uses"])] == []
    downloads = [step["run"] for step in steps if "://" in step.get("run", "")]
    assert downloads and all(re.search(r'-o (\S+) .*"[0-9a-f]{64}  \1" \| sha256sum -c\n', script, re.S) for script in downloads)


def test_a_release_does_not_wait_for_images_from_sid():
    on_sid = {name for name, job in JOBS.items() if "DB=mysql" in str(job)}
    assert set(JOBS) - with_prerequisites("release") == on_sid == {"mysql-images"}


def test_containers_have_an_init_process():
    assert {"--init" in job["container"]["options"].split() for job in JOBS.values() if "container" in job} == {True}
