"""The steps of "After a compromise" in docs/LEAKS.md, under systemd, after Getting started with role names of 20 characters."""

import json
from pathlib import Path

from box import TOP, wait_until
from manual import blocks_in, code_in, section_of, tutorial_steps
from reader_box import image, paste  # noqa: F401
from recipes import section
from servers import free_port
from tutorial_host import LONG_ROLE, accepts, with_role

# ruff: noqa: F811

STEPS = section_of("docs/LEAKS.md", "After a compromise")
STOP, _, REVOKE_TOKENS, _, START = blocks_in(STEPS)
# The database plays the API's provider, so a key is an account there.
STORE_KEY = """mysql -e "CREATE OR REPLACE USER api IDENTIFIED BY '{0}'"; vault kv put kv/api username=api password={0}"""
APPLICATION = 'def application(environ, start_response):\n    start_response("200 OK", [])\n    return []\n'


def test_the_steps_revoke_everything_and_outlast_a_reboot(own_box, debs, paste, request):
    box, database, port = own_box.box, own_box.mariadb, free_port()

    def follow(script, expected=None):
        return paste(with_role(script, LONG_ROLE), expected and expected.replace("notes-", f"{LONG_ROLE[:10]}-"))

    def logins():
        return [json.loads(box.sh(f"runuser -u myapp -- leasekeeper get {name}"))["data"] for name in ("db", "api", "migrate")]

    def assert_stopped():
        assert box.try_sh("leasekeeper status").returncode != 0  # A connection does not start the agent.
        assert box.try_sh("pgrep -x 'leasekeeperd?|gunicorn'").returncode == 1

    box.install([debs.agent])
    request.addfinalizer(lambda: database.sql("DROP USER IF EXISTS " + ", ".join(
        f"'{user}'" for user in ["api", "migrate", *database.users(LONG_ROLE[:10])])))
    for step in tutorial_steps(Path(TOP, "docs/GETTING-STARTED.md").read_text()):
        follow(*step)
    blocks, add_static_role, _ = blocks_in(section_of("docs/MYSQL.md", "create views or triggers"))
    blocks += 'secret "api" { path = "kv/api"  allow { user = "myapp" } }\n'
    box.sh("cat >>/etc/leasekeeper/agent.hcl", blocks.replace('user = "migrate"', 'user = "myapp"'))
    follow(STORE_KEY.format("old"))
    follow("VAULT_CACERT=/etc/leasekeeper/vault-ca.pem\n" + add_static_role)  # As the tutorial sets it.
    box.put("/srv/myapp/app.py", APPLICATION)
    box.put("/etc/systemd/system/myapp.service", section("A unit for a server")[0].replace(":8000", f":{port}"))
    box.sh("systemctl enable leasekeeperd.socket && systemctl enable --now myapp")

    login = "vault write -field=token auth/approle/login role_id=@/etc/leasekeeper/role-id secret_id=@stolen-id"
    token = follow(f"cp /run/credentials/leasekeeperd.service/secret-id stolen-id; {login}")
    stolen = [*logins(), json.loads(follow(f"VAULT_TOKEN={token} vault read -format=json -field=data database/creds/notes"))]
    accessor = own_box.status()["token"]["accessor"]
    assert all(accepts(database, one) for one in stolen)

    follow(STOP)
    paste.attempt(STOP)  # A second run must not put the mask in place of the saved unit.
    assert_stopped()
    follow(code_in(STEPS, "vault delete"))
    follow(REVOKE_TOKENS)
    follow(code_in(STEPS, "vault lease revoke"))
    follow(code_in(STEPS, "vault write -f").replace("NAME", "migrate"))
    follow(STORE_KEY.format("new"))
    assert not any(accepts(database, one) for one in stolen) and not database.users(LONG_ROLE[:10])
    assert accessor not in follow("vault list auth/token/accessors")
    follow(f"VAULT_TOKEN={token} vault read kv/data/api", "...permission denied...")

    box.reboot()
    box.try_sh("systemctl is-system-running --wait")
    assert_stopped()

    for script in blocks_in(section_of("docs/GETTING-STARTED.md", "an identity")):
        follow(script.replace("vault auth enable approle\n", ""))
    follow(login, "...invalid...")
    follow(START)
    assert "myapp.off" in paste.attempt(START).stderr
    box.sh("test -d /run/leasekeeper/state")
    follow("leasekeeper wait && leasekeeper health -strict")
    wait_until("the application", lambda: box.try_sh(f"curl -sf http://127.0.0.1:{port}/").returncode == 0)
    assert all(accepts(database, one) for one in logins()) and not any(accepts(database, one) for one in stolen)
    assert box.sh("systemctl is-enabled leasekeeperd myapp") == "enabled\nenabled\n"
