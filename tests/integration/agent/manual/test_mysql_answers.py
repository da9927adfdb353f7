"""The answers of docs/MYSQL.md, on real servers."""

import re
import time

import pytest

from operating import code
from servers import wait_until
from test_operating_changes import HOUR, site  # noqa: F401
from test_tasks import application_may, paste, reader, user  # noqa: F401

pytestmark = pytest.mark.vault


@pytest.mark.mysql
def test_only_leftover_users_are_dropped(site):
    prefix = f"v-approle-{site.names.database_role}"
    for suffix, hours in (("23", 23), ("25", 25), ("ro-25", 25)):  # The last user belongs to another role.
        created = int(time.time()) - hours * HOUR
        site.sh(f"""mysql -e "SET timestamp = {created}; CREATE USER '{prefix}-{suffix}' IDENTIFIED BY 'x'" """)
    script = code("leftover", "mysql -N")
    if site.database.kind == "mysql":
        script = re.sub("JSON_VALUE[^;]*", code("leftover", "password_last"), script)
        script = script.replace("mysql.global_priv", code("leftover", "mysql.user"))
    site.database.sql(site.sh(script))
    assert site.stand.users() == {f"{prefix}-23", f"{prefix}-ro-25", site.get("db")["username"]} and site.can_query()


@pytest.mark.usefixtures("user")
def test_grant_needs_vaults_privilege_and_a_rotation(reader, pair):
    def other_settings():
        return paste(reader, "vault read -format=json database/roles/notes | jq '.data | del(.creation_statements)'")

    before, update = other_settings(), "UPDATE notes SET text = 1"
    *change, rotate = code("another grant", "mysql").splitlines(keepends=True)
    paste(reader, "".join(change[1:]))
    assert "1142" in reader.run("vault read database/creds/notes").stderr
    ((left_behind,),) = pair.mariadb.sql("SELECT User FROM mysql.user WHERE User LIKE 'v-root-notes-%'")
    pair.mariadb.sql(f"DROP USER '{left_behind}'")

    paste(reader, "".join(change))
    assert not application_may(reader, update)
    paste(reader, rotate)
    assert application_may(reader, update) and other_settings() == before

    granted = paste(reader, "leasekeeper get db username")
    paste(reader, "leasekeeper rotate db")
    wait_until("the first user with the grant to be dropped", lambda: granted not in pair.mariadb.users("notes"))
    assert application_may(reader, update)
    paste(reader, code("password has leaked", "vault lease revoke"))
    assert application_may(reader, update) and not application_may(reader, "DELETE FROM notes")
