"""Outputs under the packaged unit reach their readers: a hook renews what a unit reads at its start, and the sandbox hides nothing."""

import json

import pytest

from box import SUITE, wait_until

CONFIG = "/etc/leasekeeper/agent.hcl"
RULES = "/etc/polkit-1/rules.d/leasekeeper-hooks.rules"
ALIAS = "/etc/systemd/system/alias.service"
OUT = "/run/leasekeeper/out"
CREDENTIALS = "/run/leasekeeper/credential.sock"
STORE = "/run/credstore"
HIDDEN = "/etc/hidden"  # Only root can search it, like /etc/credstore.
LINKS = "/etc/app.d"
RELOAD = "ExecReload=/bin/sh -c 'echo reload >>/run/app.log'"
HOOK = 'on_change { unit = "app.service" }'
ENV_FILE = f'file "{OUT}/app.env" {{ format = "env" }}'
TEMPLATE = 'template { contents = "USERNAME={{ (secret `CREDS`).Data.username }}"  perms = "0600"  destination = "%s"  %s }\n'


def secret(*blocks):
    return f'secret "app" {{ path = "CREDS"  grace = "1s"  mint_burst = 20\n {" ".join(blocks)} }}\n'


def credential(unit, name="app"):
    return f'credential "user" {{ unit = "{unit}"  secret = "{name}"  field = "username" }}\n'


def configure(d, blocks):
    listener = f'listener "credential" {{ address = "{CREDENTIALS}" }}\n' if 'credential "' in blocks else ""
    # A template uses the first block that has its path, so these blocks precede the secret "db".
    d.box.put(CONFIG, blocks.replace("CREDS", d.stand.names.creds_path) + listener + d.agent_config(), "0640", "root:leasekeeper")
    d.box.sh("systemctl reset-failed && systemctl restart leasekeeperd")


@pytest.fixture
def site(deployed):
    d = deployed
    d.box.sh(f"sed s/nginx/app/ /usr/share/doc/leasekeeper/examples/leasekeeper-hooks.rules >{RULES}")
    d.box.sh(f"install -d -m 0700 {HIDDEN} /etc/credstore && echo other >{HIDDEN}/file && ln -s {CREDENTIALS} /etc/credstore/linked")
    d.box.sh(f"install -d {LINKS} && ln -s {OUT}/app.env {LINKS}/a.env && ln -s {OUT}/app.env /etc/credstore/app-env")
    yield d
    configure(d, "")
    d.box.sh(f"systemctl stop app; rm -f /etc/systemd/system/app.service {ALIAS} /etc/default/app /run/app.log /run/app.seen {RULES}")
    d.box.sh(f"rm -r {HIDDEN} {LINKS} /etc/credstore/linked /etc/credstore/app-env && systemctl daemon-reload")
    d.start()


def start_app(d, blocks, settings):
    """The hook of the first version starts the unit, which logs each start and reload."""
    d.box.put("/etc/systemd/system/app.service", "[Service]\nType=oneshot\nRemainAfterExit=yes\n"
              f"ExecStart=/bin/sh -c 'echo start >>/run/app.log'\n{settings}\n")
    d.box.sh(f"ln -s {OUT}/app.env /etc/default/app && ln -s app.service {ALIAS} && systemctl daemon-reload")
    configure(d, blocks)
    d.box.sh("leasekeeper wait -timeout 60s && systemctl start app && : >/run/app.log")


def health(d):
    return d.box.try_sh("leasekeeper health").stdout


HOOKS = {
    "environment file": (secret(ENV_FILE, HOOK), f"EnvironmentFile={OUT}/app.env", "start"),
    "link to an environment file": (secret(ENV_FILE, HOOK), "EnvironmentFile=-/etc/default/app", "start"),
    "template with the hook": (secret() + TEMPLATE % (f"{OUT}/app.env", HOOK), f"EnvironmentFile={OUT}/app.env", "start"),
    "template of the secret": (secret(HOOK) + TEMPLATE % (f"{OUT}/app.env", ""), f"EnvironmentFile={OUT}/app.env", "start"),
    "credential block": (secret(HOOK) + credential("a*.service"), f"LoadCredential=user:{CREDENTIALS}", "start"),
    "credential from a directory": (secret(f'directory "{OUT}/app" {{ }}', HOOK), f"LoadCredential=user:{OUT}/app/username", "start"),
    "alias of the unit": (secret(HOOK.replace("app.", "alias.")) + credential("app.service"),
                          f"LoadCredential=user:{CREDENTIALS}", "start"),
    "alias that another block matches": (
        secret(HOOK.replace("app.", "alias.")) + credential("alias.service", "db") + credential("app.service"),
        f"LoadCredential=user:{CREDENTIALS}", "start"),
    "hidden link to the socket": (secret(HOOK) + credential("app.service"), "LoadCredential=user:/etc/credstore/linked", "start"),
    "link that a pattern matches": (secret(ENV_FILE, HOOK), f"EnvironmentFile={LINKS}/*.env", "start"),
    "same ID from a hidden file": (secret(HOOK) + credential("*.service"), f"LoadCredential=user:{HIDDEN}/file", "reload"),
    "same ID from a file": (secret(HOOK) + credential("other.service"), "LoadCredential=user:/etc/passwd", "reload"),
    "file that the program reads": (secret(ENV_FILE, HOOK), f"EnvironmentFile={OUT}/db.env", "reload"),
    "credential that is not loaded": (secret(HOOK) + credential("a*.service"), "", "reload"),
    "credential of another secret": (secret(HOOK) + credential("app.service", "db") + credential("a*.service"),
                                     f"LoadCredential=user:{CREDENTIALS}", "reload"),
    "explicit action": (secret(ENV_FILE, HOOK.replace("}", 'action = "reload-or-restart" }')),
                        f"EnvironmentFile={OUT}/app.env", "reload"),
}


@pytest.mark.parametrize("case", HOOKS)
def test_default_action_restarts_only_a_unit_that_a_reload_would_not_serve(site, case):
    blocks, setting, expected = HOOKS[case]
    start_app(site, blocks, f"{setting}\n{RELOAD}")
    site.box.sh("leasekeeper rotate app && leasekeeper wait -strict -timeout 60s")
    assert site.box.sh("cat /run/app.log") == f"{expected}\n"


@pytest.mark.parametrize(("pattern", "matches"), [("app.*", True), ("app.env:renamed", True), ("other.*", False)])
def test_unit_that_imports_the_secret_is_restarted(site, pattern, matches):
    """The systemd of Debian 12 ignores the setting."""
    site.box.sh(f"install -d -o leasekeeper -m 0700 {STORE} && chmod 0755 /etc/credstore")
    site.box.drop_in("leasekeeperd.service", f"[Service]\nReadWritePaths=-{STORE}\n")
    listing = "ExecStartPost=/bin/sh -c 'cat $$CREDENTIALS_DIRECTORY/app.env $$CREDENTIALS_DIRECTORY/renamed >/run/app.seen; true'"
    start_app(site, secret(f'file "{STORE}/app.env" {{ format = "env" }}', HOOK), f"ImportCredential={pattern}\n{listing}\n{RELOAD}")
    site.box.sh("leasekeeper rotate app && leasekeeper wait -strict -timeout 60s")
    is_imported = matches and SUITE != "bookworm"
    assert site.box.sh("cat /run/app.log") == ("start\n" if is_imported else "reload\n")
    assert site.box.sh("cat /run/app.seen") == (site.box.sh(f"cat {STORE}/app.env") if is_imported else "")


@pytest.mark.parametrize(("unit", "source", "expected"), [
    ("app.service", CREDENTIALS, "start"), ("app.service", "/etc/credstore/linked", "start"),
    ("other.service", f"{HIDDEN}/file", "reload")])
def test_unit_that_started_before_the_agent_follows_its_credential_block(site, unit, source, expected):
    start_app(site, secret(HOOK) + credential(unit), f"LoadCredential=user:{source}\n{RELOAD}")
    site.box.sh("systemctl restart leasekeeperd && leasekeeper rotate app && leasekeeper wait -strict -timeout 60s")
    assert site.box.sh("cat /run/app.log") == f"{expected}\n"


def check(d):
    """Return the verdict and the reasons in the live check's row for the unit."""
    done = d.box.try_sh(f"runuser -u leasekeeper -- leasekeeperd -config {CONFIG} -check=live")
    rows = [" ".join(line.split()[2:]) for line in done.stdout.splitlines() if line.startswith("unit ")]
    assert len(rows) == 1, done.stdout + done.stderr
    return rows[0]


@pytest.mark.parametrize("path", ["/opt/app.env", "/run/user/app.env"])
def test_check_knows_what_the_sandbox_hides_from_the_hook(site, path):
    d = site
    start_app(d, secret(ENV_FILE), f"EnvironmentFile=-{path}\n{RELOAD}")
    d.box.sh(f"""sed -i 's/format = "env" }}/& {HOOK}/' {CONFIG}""")
    assert check(d).startswith(f"fails: the agent cannot see {path}")
    d.box.drop_in("leasekeeperd.service", "[Service]\nInaccessiblePaths=\nProtectHome=no\n")
    d.box.sh("systemctl restart leasekeeperd")
    assert check(d) == "ok"
    d.box.sh("leasekeeper rotate app && leasekeeper wait -strict -timeout 60s")


@pytest.mark.ci
def test_hidden_link_to_a_file_keeps_the_lease_until_the_action_is_set(site):
    d = site
    start_app(d, secret(ENV_FILE, HOOK), f"LoadCredential=app-env\n{RELOAD}")
    user = d.box.sh(f". {OUT}/app.env && printf %s $USERNAME")
    advice = "the agent cannot see /etc/credstore/app-env"
    assert check(d).startswith(f"fails: {advice}")
    d.box.sh("leasekeeper rotate app")
    wait_until("the report", lambda: advice in health(d))
    assert "next try by" in health(d)
    assert d.box.try_sh("leasekeeper wait -timeout 3s").returncode != 0  # That is three times the grace period.
    assert user in d.stand.users() and set(d.box.sh("cat /run/app.log").split()) == {"reload"}
    d.box.sh(f"""sed -i '/on_change/s/"app.service"/& action = "restart"/' {CONFIG} && leasekeeper reload""")
    wait_until("the old user to be dropped", lambda: user not in d.stand.users())
    assert d.box.sh("tail -n 1 /run/app.log") == "start\n"
    assert check(d) == "ok"


def test_check_reports_a_unit_that_does_not_exist(site):
    start_app(site, secret(HOOK), RELOAD)
    site.box.sh(f"sed -i '/on_change/s/app.service/ap.service/' {CONFIG}")
    assert check(site).startswith("not checked: systemd has no unit ap.service")


def permit(d, *verbs):
    d.box.sh(f"sed -i '/verbs =/s/\\[.*]/{json.dumps(verbs)}/' {RULES}")


@pytest.mark.parametrize("case", ["environment file", "template with the hook", "template of the secret", "alias of the unit"])
def test_check_sees_a_rule_without_restart(site, case):
    blocks, setting, _ = HOOKS[case]
    start_app(site, blocks, f"{setting}\n{RELOAD}")
    assert check(site) == "ok"
    permit(site, "reload-or-restart")
    wait_until("the refusal", lambda: check(site).startswith("fails: polkit refuses a restart of app.service"))
    assert site.box.sh("cat /run/app.log") == ""


@pytest.mark.parametrize("action", ["reload-or-restart", "reload", "restart", "try-restart", "reload-or-try-restart", "start"])
def test_check_changes_no_unit(site, action):
    """Even a unit that may be isolated gets no job, whether it runs or not."""
    start_app(site, secret(HOOK), f"{RELOAD}\n[Unit]\nAllowIsolate=yes")
    site.box.sh(f"""sed -i '/on_change/s/"app.service"/& action = "{action}"/' {CONFIG}""")
    untested = "not checked: the permission to start a unit cannot be tested without starting it"
    permit(site, "stop")
    refusal = untested if action == "start" else f'fails: polkit refuses the verb "{action}" on app.service'
    wait_until("the refusal", lambda: check(site).startswith(refusal))
    permit(site, action)
    permission = untested if action == "start" else "ok"
    wait_until("the permission", lambda: check(site) == permission)
    assert site.box.is_active("app")
    site.box.sh("systemctl stop app")
    assert check(site) == permission
    assert not site.box.is_active("app") and site.box.sh("cat /run/app.log") == ""


def test_unit_without_a_reload_needs_no_other_polkit_verb(site):
    site.box.sh(f"sed -i '/verbs =/s/, \"restart\"//' {RULES}")
    start_app(site, secret(ENV_FILE, HOOK), f"EnvironmentFile={OUT}/app.env")
    site.box.sh("leasekeeper rotate app && leasekeeper wait -strict -timeout 60s")
    assert site.box.sh("cat /run/app.log") == "start\n"


@pytest.mark.ci
def test_refused_restart_keeps_the_lease_until_polkit_permits_it(site):
    d = site
    d.box.sh(f"sed -i '/verbs =/s/, \"restart\"//' {RULES}")
    start_app(d, secret(ENV_FILE, HOOK), f"EnvironmentFile={OUT}/app.env\n{RELOAD}")
    user = d.box.sh(f". {OUT}/app.env && printf %s $USERNAME")
    d.box.sh("leasekeeper rotate app")
    wait_until("the refusal", lambda: 'add "restart" to the verbs' in health(d))
    assert d.box.try_sh("leasekeeper wait -timeout 3s").returncode != 0  # That is three times the grace period.
    assert user in d.stand.users() and d.box.sh("cat /run/app.log") == ""
    d.box.sh(f"sed -i '/verbs =/s/]/, \"restart\"]/' {RULES}")
    wait_until("the old user to be dropped", lambda: user not in d.stand.users())
    assert d.box.sh("cat /run/app.log") == "start\n"


def test_output_in_dev_shm_survives_a_stop(site):
    configure(site, secret('file "/dev/shm/app/env" { group = "notes" }'))
    site.box.sh("systemctl stop notesd.socket notesd && test -s /dev/shm/app/env")
    site.box.sh("systemctl stop leasekeeperd.socket leasekeeperd && test -s /dev/shm/app/env")


@pytest.mark.parametrize(("blocks", "sandbox", "is_reported"), [
    (TEMPLATE % ("/tmp/app/env", ""), "", True),
    (secret('file "/var/tmp/app/env" { allow_disk = true }'), "", True),
    (TEMPLATE % ("/tmp/app/env", 'command = "true"'), "", False),
    (secret('file "/tmp/app/env" { }', 'on_change { exec = ["/bin/true"] }'), "", False),
    (TEMPLATE % ("/tmp/app/env", ""), "BindPaths=/run/leasekeeper/out:/tmp/app", False),
    (TEMPLATE % ("/tmp/app/env", ""), "PrivateTmp=no\nReadWritePaths=/tmp", False),
], ids=["template", "file", "command", "hook", "shared directory", "shared tmp"])
def test_health_reports_an_output_in_the_private_tmp(site, blocks, sandbox, is_reported):
    site.box.drop_in("leasekeeperd.service", f"[Service]\n{sandbox}\n")
    configure(site, blocks)
    assert ("/tmp/app/env is in the unit's private /tmp" in health(site)) == is_reported
    site.box.sh(f"sed -Ei 's,(/var)?/tmp/app/env,{OUT}/moved,' {CONFIG} && leasekeeper reload")
    assert "private /tmp" not in health(site)
