"""Rule 11: the password of a static role, on the real server."""

import datetime

from daemons import policy_text
from servers import wait_until


def make_static_role(stand):
    """A database user whose password OpenBao rotates every 180 days. Return: the role's path."""
    stand.provision()
    mount, user = stand.names.database_mount, f"{stand.tag}-static"
    path = f"{mount}/static-creds/{user}"
    stand.mariadb.sql(f"CREATE USER '{user}'@'%'")
    stand.vault.call("POST", f"{mount}/config/notes", {"allowed_roles": "*", "verify_connection": False})
    stand.vault.call("POST", f"{mount}/static-roles/{user}",
                     {"db_name": "notes", "username": user, "rotation_period": "4320h"})
    rules = policy_text(stand.names) + f'path "{path}" {{ capabilities = ["read"] }}\n'
    stand.vault.call("PUT", f"sys/policies/acl/{stand.names.policy}", {"policy": rules})
    return path


def test_a_password_rotated_by_hand_is_noticed_at_refresh(stand):
    path = make_static_role(stand)
    stand.start_agent(secrets=f"""
secret "fixed" {{
  path    = "{path}"
  refresh = "2s"
  allow {{ user = "{stand.ids.app}" }}
}}
""")
    first = stand.secret("fixed")
    assert first["data"]["ttl"] > 100 * 86400
    wait_until("three readings", lambda: sum(e["type"] == "response" for e in stand.audit(path)) >= 3)
    assert stand.secret("fixed")["version"] == first["version"], "only the ttl counted down"
    stand.vault.call("POST", path.replace("/static-creds/", "/rotate-role/"), {})
    wait_until("the new password", lambda: stand.secret("fixed")["data"]["password"] != first["data"]["password"])
    assert stand.secret("fixed")["data"]["password"] == stand.vault.read(path)["data"]["password"]
    (status,) = [secret for secret in stand.agent.status()["secrets"] if secret["name"] == "fixed"]
    changed = datetime.datetime.fromisoformat(stand.vault.read(path)["data"]["last_vault_rotation"])
    assert datetime.datetime.fromisoformat(status["password_changed_at"]) == changed.replace(microsecond=0)
