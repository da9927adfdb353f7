"""The answers of docs/LEAKS.md, on real servers."""

import json
import pathlib
import re
import textwrap

import pytest

from lease_support import CALM, accessor, token_lives, user_of
from operating import code, output_of
from servers import TOP, wait_until
from test_operating_changes import HOUR, site  # noqa: F401
from test_tasks import paste, reader  # noqa: F401
import provision

pytestmark = pytest.mark.vault


def test_stolen_secret_id_and_its_tokens_stop_working(stand):
    """With this grace period, the last wait times out unless the agent notices that its lease is gone."""
    agent, names = stand.provision(**CALM).start_agent(wrapped=False, grace="5m"), stand.names
    stolen = {"role_id": agent.read("role-id"), "secret_id": agent.read("secret-id")}
    first, anybody = accessor(stand), stand.vault.with_token(None)
    login = anybody.write("auth/approle/login", stolen)["auth"]
    thiefs_user = anybody.with_token(login["client_token"]).read(names.creds_path)["data"]["username"]

    (old,) = json.loads(output_of(stand, code("replace the secret ID", "vault list").replace("list", "list -format=json")))
    store = code("replace the secret ID", "# systemd\nid=").partition("# Compose\n")[2]
    output_of(stand, store, **{"role/myapp": f"role/{names.role}", "agent/secret-id": agent.dir / "secret-id"})
    output_of(stand, "leasekeeper relogin")
    output_of(stand, code("replace the secret ID", "vault write auth/approle/role/notes/secret-id-accessor"), ACCESSOR=old)
    assert anybody.raw("POST", "auth/approle/login", stolen)[0] == 400
    assert token_lives(stand, login["accessor"]) and thiefs_user in stand.users()

    # The other tests' tokens are left out, because each lookup starts the vault program.
    ours = [login["accessor"], first, accessor(stand)]
    revoke = re.search(r"^ +vault list .*?^ +done$", pathlib.Path(TOP, "docs/LEAKS.md").read_text(), re.M | re.S)[0]
    output_of(stand, textwrap.dedent(revoke), **{"| while": f"| grep -F -e {' -e '.join(ours)} | while"})
    assert not any(token_lives(stand, one) for one in ours)
    output_of(stand, code("secret ID was stolen", "leasekeeper relogin; "))
    wait_until("only a new user", lambda: stand.users() == {user_of(stand)})


def test_person_has_a_database_user_until_they_leave(site):
    names, vault, method = site.names, site.vault, f"{site.stand.tag}-userpass"
    policy = code("database session", "path ").replace("database/creds/notes", names.creds_path)
    vault.write(f"sys/policies/acl/{method}", {"policy": f'{policy}\npath "{names.secret_id_path}" {{ capabilities = ["update"] }}'})
    vault.write(f"sys/auth/{method}", {"type": "userpass"})
    logins = {}
    for person in ("alice", "alice2"):
        vault.write(f"auth/{method}/users/{person}", {"password": "secret", "token_policies": method})
        logins[person] = vault.write(f"auth/{method}/login/{person}", {"password": "secret"})["auth"]
    token = logins["alice"]["client_token"]
    (site.agent.dir / "alice-token").write_text(token)
    user = site.sh(f"""VAULT_TOKEN=$(cat /etc/leasekeeper/alice-token)
        echo 'SELECT COUNT(*), USER() FROM notes' | {{ {code("database session", "creds=")} }}""").split()[-1].partition("@")[0]
    (site.agent.dir / "alice-token").unlink()

    def user_exists():
        return site.database.sql(f"SELECT 1 FROM mysql.user WHERE User = '{user}'")

    (site.agent.dir / "secret-id").write_text(provision.secret_id(vault.with_token(token), names))
    site.sh("leasekeeper relogin")
    site.agent.wait_log("is revoked")
    delete, revoke = code("colleague leaves", "vault delete").replace("userpass", method).splitlines()
    site.sh(delete)
    assert user_exists() and token_lives(site.stand, logins["alice"]["accessor"])
    site.sh(revoke)
    wait_until("the person's user to be dropped", lambda: not user_exists())
    assert site.can_query() and token_lives(site.stand, logins["alice2"]["accessor"])

    known = site.get("db")
    site.follow("colleague leaves", "leasekeeper rotate")
    wait_until("the known password to stop working", lambda: not site.can_query(known))
    site.sh("leasekeeper relogin")


def test_leaked_key_is_replaced_and_its_certificate_revoked(reader):
    def public_key(path):
        return paste(reader, f"openssl pkey -in {path} -pubout")

    current, verify = "/run/leasekeeper/out/tls.pem", "openssl verify -CAfile notes-ca.pem"
    paste(reader, f"cp {current} leaked.pem")
    paste(reader, code("private key has leaked", "serial="))
    wait_until("a new key", lambda: public_key(current) != public_key("leaked.pem"))
    paste(reader, "vault read -field=certificate pki_int/cert/crl >crl.pem")
    assert "certificate revoked" in reader.run(f"{verify} -crl_check -CRLfile crl.pem leaked.pem").stderr
    paste(reader, f"{verify} -crl_check -CRLfile crl.pem {current}; {verify} leaked.pem")


def test_unstored_certificate_is_revoked_by_its_content(reader):
    paste(reader, "vault write pki_int/roles/unstored no_store=true key_type=ec max_ttl=1h")
    issued = json.loads(paste(reader, "vault write -format=json pki_int/issue/unstored common_name=localhost"))["data"]
    (reader.home / "old.pem").write_text(issued["certificate"])
    assert "not found" in reader.run(f"vault write pki_int/revoke serial_number={issued['serial_number']}").stderr
    assert "revoked" in paste(reader, "vault write pki_int/revoke " + code("private key has leaked", "certificate="))
