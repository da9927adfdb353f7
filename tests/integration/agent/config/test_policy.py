"""leasekeeperd policy: on the real server nothing is missing in what it prints, and nothing is too much."""

import os
import re
import subprocess
import urllib.parse

import pytest

from daemons import bin_dir, policy_of
from lease_support import Made, block
from servers import wait_until
from ssh_engine import make_ssh, new_key

# All that an agent does in an hour, in seconds.
HASTY = {"default_ttl": "4s", "max_ttl": "10s", "token_ttl": "10s", "token_max_ttl": "16s", "quota": False}
BUSY = {"refresh": "1s", "grace": "1s", "mint_burst": 100, "db_extra": 'verify = "1s"', "tls_extra": "mint_burst = 100"}
SHORT = ('grace = "1s"', "mint_burst = 100")


def write_policy(stand, lines):
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": "\n".join(lines)})


def refused(made):
    """Return: the paths at which the agent was refused."""
    return {e["request"]["path"].rstrip("/") for e in made.entries() if "permission denied" in e.get("error", "")}


def prove(stand, unused=()):
    """
    Starts the agent on the policy that it prints, sees that each line is used and nothing refused, then takes lines away, a few at a
    time. Each is missed.

    unused: paths that are printed for another kind of mount.
    """
    stand.agent.write_config()
    lines = {re.match('path "([^"]+)"', line).group(1): line for line in policy_of(stand.agent.config_file).splitlines()}
    only_for_restarts = {path for path in lines if path.endswith(("/issuer/+", "/config/ca"))}  # See test_trust_bundle.py.
    used = set(lines) - set(unused) - only_for_restarts
    write_policy(stand, lines.values())
    made = Made(stand)
    stand.agent.start()

    def wait_for(what, wanted, seen):
        def all_seen():
            missing = wanted - seen()
            for secret in stand.agent.ask("GET", "/agent/v1/explain").json()["secrets"]:
                if secret["path"] in missing:  # it may live too long to be asked for by itself
                    stand.agent.ask("POST", "/agent/v1/rotate/" + urllib.parse.quote(secret["name"], safe=""))
            return not missing
        # A replaced token is revoked only if its leases go in its last second: a busy machine may need many tokens for that.
        wait_until(f"{sorted(wanted)} to be {what}", all_seen, 180, step=0.5)

    wait_for("used", used, lambda: {path.rstrip("/") for _, path in made.asked()})
    assert not refused(made)
    tokens = {path for path in lines if path.startswith("auth/token/")}
    leases = {"sys/leases/lookup", "sys/leases/renew"}  # without these nothing would live on to be revoked
    revoke = {"sys/leases/revoke"}
    for taken in (revoke, leases, tokens, used - revoke - leases - tokens):
        since = Made(stand)  # first: what is refused is not asked for again soon
        write_policy(stand, [line for path, line in lines.items() if path not in taken])
        wait_for("missed", taken, lambda log=since: refused(log))
        write_policy(stand, lines.values())


@pytest.mark.ci("the leases last 4 s")
def test_the_policy_of_the_demo_is_enough_and_no_more(stand):
    stand.provision(**HASTY)
    stand.make_agent(**BUSY)
    prove(stand, unused=[f"{stand.names.kv1_mount}/data/notes/dbinfo", f"{stand.names.kv1_mount}/notes/data/dbinfo"])


def test_the_policy_for_posts_is_enough_and_no_more(stand):
    """An SSH certificate and a one-time password, a certificate whose key Vault makes, KV version 2."""
    mount = make_ssh(stand, ttl="1m", **HASTY)
    parameters = f'parameters {{ public_key = "{new_key(stand)}"  valid_principals = "ops" }}'
    secrets = [block(stand, "ssh", f"{mount}/sign/ops", parameters, *SHORT),
               block(stand, "otp", f"{mount}/creds/otp", 'parameters { ip = "10.1.2.3" }', *SHORT)]
    stand.make_agent(**BUSY, certificate_path=stand.names.issue_path, dbinfo_path=stand.names.kv2_path,
                     secrets="".join(secrets))
    prove(stand)


def prove_template(stand, text, unused=()):
    """The same for a template beside what every stand has."""
    stand.provision(**HASTY)
    agent = stand.make_agent(**BUSY)
    agent.config.secrets = f"""
template_config {{
  static_secret_render_interval = "1s"
}}
template {{
  destination = "{agent.run_dir}/out"
  contents    = <<EOT
{text}
EOT
}}
"""
    prove(stand, unused=[f"{stand.names.kv1_mount}/data/notes/dbinfo", f"{stand.names.kv1_mount}/notes/data/dbinfo", *unused])


def test_the_policy_of_a_template_that_makes_a_certificate(stand):
    path = stand.names.issue_path
    prove_template(stand, f'{{{{ with secret "{path}" "common_name=localhost" }}}}{{{{ .Data.certificate }}}}{{{{ end }}}}')


def test_the_policy_of_a_template_that_lists_and_reads(stand):
    """KV version 2, by its short path: what is printed for version 1 is not used."""
    mount = stand.names.kv2_mount
    prove_template(stand, f'{{{{ range secrets "{mount}/notes/" }}}}{{{{ . }}}}{{{{ end }}}}{{{{ secrets "{mount}/" }}}}'
                          f'{{{{ with secret "{mount}/notes/dbinfo" }}}}{{{{ .Data.data.database }}}}{{{{ end }}}}',
                   unused=[mount, f"{mount}/notes", f"{mount}/notes/dbinfo", f"{mount}/notes/metadata",
                           f"{mount}/notes/data/dbinfo"])


def test_the_policy_of_a_template_that_writes(stand):
    prove_template(stand, f'{{{{ with pkiCert "{stand.names.issue_path}" "common_name=localhost" }}}}{{{{ .Cert }}}}{{{{ end }}}}'
                          '{{ with secret "sys/tools/hash" "input=YQ==" }}{{ .Data.sum }}{{ end }}')


@pytest.mark.quick
def test_a_configuration_with_errors_has_no_policy(tmp_path):
    """Half a policy would be written to Vault by the pipe behind it."""
    path = tmp_path / "agent.hcl"
    path.write_text('secret "db" {\n  path = "/database/creds/notes"\n}\n')
    command = [os.path.join(bin_dir(), "leasekeeperd"), "policy", "-config", path]
    run = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (run.returncode, run.stdout) == (1, "")
    assert f"{path}:2: " in run.stderr


def test_a_path_that_a_template_puts_together_is_told(tmp_path):
    """It cannot be in the policy, and whoever writes that is to know."""
    path = tmp_path / "agent.hcl"
    path.write_text("""auto_auth {
  method "token_file" {
    config {
      token_file_path = "/run/token"
    }
  }
}
template {
  contents    = "{{ $app := \\"web\\" }}\\n{{ with secret (printf \\"kv/%s\\" $app) }}{{ .Data.x }}{{ end }}"
  destination = "/run/web.conf"
}
""")
    assert '# /run/web.conf:2: the path of "secret" is computed' in policy_of(path)
