"""The manual's recipes for HAProxy work at boot, with Debian's unit, and in the sandbox of the agent's unit."""

import contextlib
import http.client

import pytest

from box import INSTALL, derive_image, wait_until
from load import Handshakes
from manual import code_in, code_of, section_of
from recipes import section
from servers import free_port


@pytest.fixture
def image(image):
    """Debian's configuration of HAProxy opens no port."""
    return derive_image(image, f"apt-get update -qq; {INSTALL} haproxy socat")


def test_haproxy_gets_certificates_after_a_reboot(own_box, debs):
    d, box, port = own_box, own_box.box, free_port()
    box.install([debs.agent])
    d.provision()
    d.configure()
    config, drop_in, _ = section("HAProxy")
    assert "bind :8443 " in config
    box.put("/etc/haproxy/haproxy.cfg", box.sh("cat /etc/haproxy/haproxy.cfg") + "\nglobal\n    maxconn 100\n"
            + config.replace(":8443", f"127.0.0.1:{port}"))
    box.drop_in("haproxy.service", drop_in)
    box.sh("cp /usr/share/doc/leasekeeper/examples/haproxy-set-cert.sh /etc/leasekeeper")
    output = code_of("docs/RECIPES.md", 'file "/run/leasekeeper/out/haproxy.pem"')
    hook = code_of("docs/RECIPES.md", 'on_change { exec = ["sh", "/etc/leasekeeper/haproxy')
    box.put("/etc/leasekeeper/agent.hcl", d.agent_config().partition('secret "db"')[0] + f"""
        certificate "tls" {{
          path        = "{d.stand.names.sign_path}"
          common_name = "localhost"
          {output}
          {hook}
        }}\n""", "0640", "root:leasekeeper")
    box.sh("systemctl enable leasekeeperd haproxy")
    box.reboot()

    def serial():
        with contextlib.suppress(ConnectionError):
            return Handshakes(port, d.stand.pair.root_ca).serial()

    first = wait_until("HAProxy to serve", serial)
    wait_until("the hook to succeed", lambda: box.try_sh("leasekeeper health").stdout.strip() == "ok")
    assert box.sh("stat -c '%U %a' /run/haproxy/leasekeeper.sock").strip() == "leasekeeper 600"
    box.sh("leasekeeper rotate tls")
    wait_until("the new certificate", lambda: serial() not in (None, first))
    assert box.sh("systemctl show --value -p NRestarts haproxy").strip() == "0"


def test_a_bad_configuration_never_replaces_the_good_one(own_box, debs):
    d, box, port = own_box, own_box.box, free_port()
    box.install([debs.agent])
    d.provision()
    d.configure()
    path, (template,) = d.stand.names.kv1_path, section("Testing a file before it replaces the good one")
    box.put("/etc/leasekeeper/haproxy.cfg.tpl", box.sh("cat /etc/haproxy/haproxy.cfg") + f"""
        global
            maxconn 100
        frontend web
            bind 127.0.0.1:{port}
            http-request return status {{{{ (secret "{path}").Data.status }}}} if {{ path_reg ^/$ }}\n""")
    box.put("/etc/leasekeeper/agent.hcl", d.agent_config().partition('secret "db"')[0] + template, "0640", "root:leasekeeper")
    box.sh("systemctl start haproxy")  # with its old configuration, as after Debian's installation
    box.put("/etc/default/haproxy", code_of("docs/RECIPES.md", "CONFIG=") + "\n")
    box.drop_in("haproxy.service", f"[Unit]\n{code_of('docs/RECIPES.md', 'After=')}\n")
    box.drop_in("leasekeeperd.service", f"[Service]\n{code_of('docs/RECIPES.md', 'MemoryDenyWriteExecute=')}\n")  # for path_reg
    box.sh("sed s/nginx/haproxy/ /usr/share/doc/leasekeeper/examples/leasekeeper-hooks.rules >/etc/polkit-1/rules.d/hooks.rules")
    d.vault.write(path, {"status": "200"})
    box.sh("systemctl enable leasekeeperd haproxy && systemctl start leasekeeperd")
    wait_until("the tested file", lambda: box.try_sh("test -e /run/leasekeeper/out/haproxy.cfg").returncode == 0)
    box.sh(code_in(section_of("docs/RECIPES.md", "Testing a file"), "systemctl daemon-reload"))

    def status():
        client = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        with contextlib.suppress(ConnectionError), contextlib.closing(client):
            client.request("GET", "/")
            return client.getresponse().status

    wait_until("HAProxy to serve the new file", lambda: status() == 200)
    box.reboot()
    wait_until("HAProxy to serve after a reboot", lambda: status() == 200)
    box.sh("leasekeeper wait")

    d.vault.write(path, {"status": "mistyped"})
    box.sh("leasekeeper rotate")
    wait_until("the test to fail", lambda: box.sh("leasekeeper health").startswith("degraded"))
    box.sh("systemctl restart haproxy")
    assert status() == 200
    assert "mistyped" not in box.messages("-u leasekeeperd")

    d.vault.write(path, {"status": "202"})
    box.sh("leasekeeper rotate && leasekeeper wait")
    wait_until("the corrected configuration", lambda: status() == 202)
