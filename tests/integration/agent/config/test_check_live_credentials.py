"""-check=live issues no credentials, but still judges the reads that a template makes once it has them."""

import json

import pytest
from daemons import Agent
from vault import FakeVault

LEASE, CERTIFICATE = "secret `database/creds/app`", "pkiCert `pki/issue/web` `common_name=a`"
FAILING = [
    (LEASE, "{{ (secret `kv/none`).Data.p }}", "kv/none"),
    (LEASE, "{{ (secret `kv/app`).Data.typo }}", "is missing in kv/app"),
    (LEASE, "{{ with optionalSecret (printf `kv/%s/id` (env `UNSET`)) }}x{{ end }}", "is empty"),
    (CERTIFICATE, "{{ .Cert }}{{ (secret `kv/app`).Data.typo }}", "is missing in kv/app"),
]
WORKING = [
    "{{ .Data.username }}{{ (secret `kv/app`).Data.p }}",
    "{{ if eq (env `STAGE`) `prod` }}{{ (secret `prod/app`).Data.p }}{{ end }}",
    "{{ (secret (printf `kv/%s` (.Data.username | toLower))).Data.p }}",
    "{{ index (secret `kv/app`).Data .Data.username }}",
    "{{ if .Data.password }}x{{ else }}{{ (secret `kv/none`).Data.p }}{{ end }}",
    "{{ index (split `-` .Data.username) 1 }}",
]


@pytest.fixture
def check(scratch):
    def run(call, body):
        contents = json.dumps(f"{{{{ with {call} }}}}{body}{{{{ end }}}}")
        return agent.configure(f'template {{ destination = "@/out"\n contents = {contents} }}').check("-check=live")

    with FakeVault(tls=False) as vault:
        vault.model.kv["kv/app"] = {"p": "value"}
        agent = Agent(scratch, vault.address)
        yield run
        assert vault.model.counts["mint"] == 0


@pytest.mark.quick
def test_failing_read_behind_credentials_fails_the_check(check):
    for call, body, message in FAILING:
        done = check(call, body)
        assert done.returncode == 1 and message in done.stdout, (body, done.stdout)


def test_branches_and_paths_that_depend_on_credentials_pass(check):
    for body in WORKING:
        done = check(LEASE, body)
        assert done.returncode == 0, (body, done.stdout)
