"""The steps of "After a compromise" in docs/LEAKS.md, under systemd."""

import os
import re

from box import install_on_host, run
from compose_stack import read_page
from programs import bao_program

SECTION = read_page("docs/LEAKS.md").partition("## After a compromise")[2].partition("\n## ")[0]
UNITS = "leasekeeperd.service notesd.service"


def test_the_steps_revoke_everything_and_outlast_a_reboot(own_box, debs):
    box, names = own_box.box, own_box.stand.names
    box.install(debs)
    own_box.provision()
    own_box.configure()
    box.sh(f"systemctl enable {UNITS} leasekeeperd.socket notesd.socket")
    own_box.start()
    accessor, logins = re.search(r"logged in to Vault .*accessor (\w+)", box.journal())[1], own_box.logins()
    assert own_box.stand.users()

    box.sh(re.search(r"^ +(systemctl .*)$", SECTION, re.M)[1])
    assert box.try_sh("leasekeeper status").returncode != 0  # A connection does not start the agent.
    assert box.try_sh("pgrep -x 'leasekeeperd|notesd'").returncode == 1

    with open(os.path.join(own_box.bao.keys, "root-token"), encoding="utf-8") as f:
        env = {"VAULT_ADDR": own_box.bao.address, "VAULT_CACERT": own_box.bao.ca_file, "VAULT_TOKEN": f.read().strip(),
               "PATH": os.defpath}
    install_on_host("jq")
    delete_role, revoke_leases = re.findall(r"`(vault [^`]+)`", SECTION)
    revoke_tokens = re.search(r"^ +vault list .*?^ +done$", SECTION, re.M | re.S)[0]
    for step in (delete_role, revoke_tokens, revoke_leases):
        step = step.replace("database/creds/notes", names.creds_path).replace("role/notes", f"role/{names.role}")
        run("sh", "-ec", f'vault() {{ {bao_program()} "$@"; }}\n' + step.replace("!= notes", f"!= {names.role}"), env=env)
    assert not own_box.stand.users()
    assert accessor not in run(bao_program(), "list", "auth/token/accessors", env=env)

    box.reboot()
    box.try_sh("systemctl is-system-running --wait")
    assert box.try_sh("leasekeeper status").returncode != 0
    assert box.try_sh("pgrep -x 'leasekeeperd|notesd'").returncode == 1
    assert own_box.logins() == logins
