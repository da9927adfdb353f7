"""Scenarios for the number of retries and for the log flags."""

from scenario_cases import case
from scenario_fixture import Fixture, hcl, template


@case
def last_retry_succeeds(f: Fixture) -> None:
    """Templates: num_retries does not count the first attempt."""
    f.configure(template(f.put("a", "one")), retries=2, exit_on_retry_failure=True)
    secret = f"kv/data/{f.name}/a"
    f.relay.intercept = lambda path, _: (404, '{"errors":[]}') if path == secret and len(f.relay.matching(secret, 404)) < 2 else None
    f.expect("exit status", f.one_shot(), 0)
    f.expect("failed reads", len(f.relay.matching(secret, 404)), 2)


@case
def last_retry_fails(f: Fixture) -> None:
    """Templates: the agent exits after the first attempt and num_retries more."""
    f.configure(template(f.kv("a")), retries=2, exit_on_retry_failure=True)
    f.expect("exit status", f.one_shot(), 1)
    f.expect("failed reads", len(f.relay.matching("/a", 404)), 3)


@case
def log_file_is_a_directory(f: Fixture) -> None:
    """A log collector expects the file name that Vault Agent chooses."""
    f.configure(template(f.put("a", "one")))
    f.start("-exit-after-auth", f"-log-file={f.dir}/")
    f.expect("exit status", f.exit_status(), 0)
    f.expect("writes vault.log", bool(f.read("vault.log")))


@case
def log_rotation_settings_are_empty(f: Fixture) -> None:
    """A script fills in the settings from variables that are not set."""
    f.configure(hcl(log_file="@/x.log", log_rotate_duration="") + template(f.put("a", "one")))
    f.start("-exit-after-auth", "-log-rotate-duration=", "-log-rotate-bytes=", "-log-rotate-max-files=")
    f.expect("exit status", f.exit_status(), 0)
    f.expect("writes the log", bool(f.read("x.log")))
