"""compose/orchestrators/notes.nomad.hcl as it is shipped, and the Vault role that its first comment documents."""

import os
import signal
import time

import pytest

from backends import complaints, replace_once, request, traffic, wait_until

HOST = "notes.service.consul"
ROLE = "auth/jwt-nomad/role/notes"
READY = "all required secrets are published"


class Job:
    def __init__(self, node, backends, text, namespace="default"):
        self.node, self.text, self.namespace = node, text, namespace
        self._addresses, self._listed_at = [], 0
        self.nomad("var", "put", "-force", "nomad/jobs/notes", f"vault_ca=@{backends.authority.file}")

    def nomad(self, noun, verb, *words, stdin=None):
        return self.node.nomad(noun, verb, f"-namespace={self.namespace}", *words, stdin=stdin)

    def submit(self, text=None):
        self.nomad("job", "run", "-detach", "-", stdin=text or self.text)

    def deploy(self, text=None):
        """Return when two new allocations are healthy and all others have ended."""
        old = {allocation["ID"] for allocation in self.node.allocations()}
        self.submit(text)

        def is_done():
            allocations = self.node.allocations()
            return [a["ID"] not in old and (a["DeploymentStatus"] or {}).get("Healthy") for a in allocations] == [True, True]
        wait_until("the deployment", is_done, 180, 0.5)

    def addresses(self):
        """Like a load balancer, notice a change only after up to two seconds."""
        if time.monotonic() > self._listed_at + 2:
            self._addresses, self._listed_at = self.node.healthy_addresses(), time.monotonic()
        return self._addresses

    def traffic(self):
        return traffic(self.addresses, HOST)

    def stop(self):
        self.node.describe(self.namespace)
        self.nomad("job", "stop", "-detach", "notes")
        wait_until("the allocations to end", lambda: not self.node.allocations(self.namespace), 90, 0.3)


@pytest.fixture
def undeployed(node, backends, job_file):
    """Every test ends by stopping the job, which must leave no database user and no token."""
    role = backends.vault.read(ROLE)["data"]
    job = Job(node, backends, job_file)
    yield job
    job.stop()
    backends.vault.write(ROLE, role)
    backends.wait_until_nothing_is_left()


@pytest.fixture
def job(undeployed):
    undeployed.deploy()
    return undeployed


def test_tasks_get_the_least_privilege_and_the_app_has_no_token(job, node, backends):
    tokens = backends.tokens().values()
    assert [(token["policies"], token["creation_ttl"]) for token in tokens] == [(["notes"], 3600)] * 2
    assert len(backends.users()) == 2
    allocation = node.allocations()[0]
    assert node.files_with_a_token(allocation, "agent")
    assert node.files_with_a_token(allocation, "app") == []
    assert job.nomad("alloc", "exec", "-i=false", "-task=app", allocation["ID"], "ls", "/secrets").split() in ([], ["api.sock"])
    job.nomad("alloc", "exec", "-i=false", "-task=agent", allocation["ID"], "leasekeeper", "health")
    assert request(job.addresses()[0], "rebound.example") == 421
    assert complaints(node.log(allocation, "agent")) == []


def test_no_request_fails_during_a_rollout(job, backends):
    users, tokens = backends.credentials()
    with job.traffic():
        assert "memory = 128" in job.text
        job.deploy(job.text.replace("memory = 128", "memory = 129"))
    wait_until("the old allocations' users to be dropped", lambda: not users & backends.users())
    assert not tokens & set(backends.tokens())
    assert len(backends.users()) == len(backends.tokens()) == 2


def test_a_restarted_sidecar_adopts_its_leases_and_no_request_fails(job, node, backends):
    before, allocations, addresses = backends.credentials(), node.allocations(), job.addresses()
    assert len(addresses) == 2
    with traffic(lambda: addresses, HOST):
        job.nomad("alloc", "restart", "-task=agent", allocations[0]["ID"])
        os.kill(node.container(allocations[1], "agent")["State"]["Pid"], signal.SIGKILL)
        wait_until("both agents to be ready again", lambda: all(node.log(a, "agent").count(READY) == 2 for a in allocations), 90, 0.5)
    assert backends.credentials() == before
    assert [node.task_state(allocation, "app")["Restarts"] for allocation in allocations] == [0, 0]


def test_no_request_fails_while_identities_and_vault_tokens_are_replaced(undeployed, backends):
    """The second login comes after the first workload identity has expired, so it needs the file that Nomad replaced."""
    backends.vault.write(ROLE, {"role_type": "jwt", "token_ttl": "30s", "token_max_ttl": "60s", "clock_skew_leeway": -1})
    undeployed.deploy(replace_once(undeployed.text, 'ttl  = "1h"', 'ttl  = "25s"'))
    users, tokens = backends.credentials()
    with undeployed.traffic():
        backends.wait_until_revoked(users, tokens, 150)


def test_a_job_of_the_same_name_in_another_namespace_cannot_log_in(node, backends, job_file):
    node.nomad("namespace", "apply", "other")
    job = Job(node, backends, job_file, "other")
    job.submit()
    try:
        wait_until("Vault's answer", lambda: backends.tokens() or any("nomad_namespace" in node.log(a, "agent")
                                                                      for a in node.allocations("other")), 90, 0.5)
        assert not backends.tokens()
    finally:
        job.stop()
