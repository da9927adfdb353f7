"""The recipe "Signing a CSR file" of docs/TEMPLATES.md."""

import re
import subprocess
from pathlib import Path

from servers import TOP

SIGN = "pki/sign/web"


def as_agent(agent, script):
    return subprocess.run([*agent.prefix, "sh", "-ec", script], cwd=agent.dir, capture_output=True, text=True, check=True).stdout


def write_key_and_csr(agent):
    as_agent(agent, "openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=a.test "
                    "-keyout next.key -out new.csr; mv new.csr next.csr")


def test_each_new_csr_gets_one_certificate_and_its_key(scene):
    (install,) = re.findall(r"cp -p next\.key [^`\n]*", Path(TOP, "docs/TEMPLATES.md").read_text())
    write_key_and_csr(scene.agent)
    agent = scene.start(f"""template {{
  destination = "@/live.pem"
  contents = "{{{{ (pkiCert `{SIGN}` (print `csr=` (file `@/next.csr`))).Cert }}}}"
  command = "cd @/ && {install} && echo run >>runs"
}}
""")
    for runs in (1, 2):
        if runs > 1:
            write_key_and_csr(agent)
        agent.wait_file("runs", runs)
        assert as_agent(agent, "openssl x509 -in live.pem -noout -pubkey") == as_agent(agent, "openssl pkey -in live.key -pubout")
    scene.stop()
    assert scene.count(SIGN) == 2 and "endless loop" not in agent.log()
