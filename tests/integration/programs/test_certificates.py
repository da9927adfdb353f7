"""Real servers follow the rotation of their certificate, if they are configured as docs/RECIPES.md says."""

import dataclasses
import json
import re
import signal

from program_table import CERTIFICATES, ROTATIONS, for_rows
from recipes import section
from tls_servers import SERVERS, THREADS, DirectoryWatcher
from traffic import Traffic

CONFIRM, STARTTLS_SCRIPT, STARTTLS_HOOK = section("Confirming a certificate")
NOT_CONFIRMED = "cannot confirm that"


def wait_for_confirmation(server, value=1):
    pattern = rf'^leasekeeper_certificate_confirmed{{.*"127.0.0.1:{server.port}".*}} {value}$'
    server.agent.process.wait_for(f"the confirmation to be {value}",
                                  lambda: len(re.findall(pattern, server.agent.metrics(), re.M)) == len(server.hosts))


def follows_rotations(server):
    def follow(certificate):
        traffic.wait_for(certificate)
        server.wait_for_certificates()
        if "confirm {" in server.agent.config.tls_extra:
            wait_for_confirmation(server)
        server.wait_for_health("ok")

    server.wait_for_health("ok")
    with Traffic(server.request, THREADS) as traffic:
        follow(server.current())
        for _ in range(ROTATIONS):
            follow(server.rotate())
    traffic.assert_no_failure()
    assert server.process.running()


@for_rows(*SERVERS)
def test_server_follows_rotations(programs, row):
    server = SERVERS[row.program](programs, row, CERTIFICATES if row.program in ("nginx", "Apache", "HAProxy") else 1)
    server.start(f"{row.hcl}\n{CONFIRM}" if server.has_plain_tls else row.hcl)
    follows_rotations(server)
    assert NOT_CONFIRMED not in server.agent.log().partition("(certificate, rotate)")[2]


@for_rows("HAProxy")
def test_haproxy_also_reloads_on_a_signal(programs, row):
    """It has one certificate, because with more, the outcome depends on how long a reload takes."""
    signalled = dataclasses.replace(row, hook=f"`{section('HAProxy')[-1].strip()}`")
    assert "USR2" in signalled.hcl
    server = SERVERS[row.program](programs, signalled)
    server.start(f"{signalled.hcl}\n{CONFIRM}")
    follows_rotations(server)


@for_rows("Spring Boot")
def test_spring_boot_follows_a_directory_only_twice(programs, row):
    server = SERVERS[row.program](programs, row)
    pem, directory = "file:/run/leasekeeper/out/spring/tls.pem", f"file:{server.agent.out}/spring"
    server.replacements |= {f"certificate={pem}": f"certificate={directory}/cert.pem", f"key={pem}": f"key={directory}/key.pem"}
    server.start('directory "/run/leasekeeper/out/spring" { group = "myapp" }\n' + CONFIRM)
    for _ in range(2):
        last = server.rotate()
        server.wait_for_certificates()
        wait_for_confirmation(server)
    server.rotate()
    assert NOT_CONFIRMED in server.wait_for_health("degraded")
    assert server.request() == last


@for_rows("Caddy")
def test_confirm_degrades_health_while_caddy_only_gets_sighup(programs, row):
    mistaken = dataclasses.replace(row, hook='`on_change { signal = "HUP"  pid_file = "/run/caddy.pid" }`')
    server = SERVERS[row.program](programs, mistaken)
    server.start(f"{mistaken.hcl}\n" + CONFIRM.replace("}", 'timeout = "3s" }'))
    wait_for_confirmation(server)
    server.wait_for_health("ok")
    first, expiry = server.current(), server.stand.secret("tls")["expires_at"]
    second = server.rotate()
    wait_for_confirmation(server, 0)
    health = server.wait_for_health("degraded")
    assert f"{NOT_CONFIRMED} 127.0.0.1:{server.port}" in health and expiry in health
    assert re.search(r'^leasekeeper_hook_up{.*} 1$', server.agent.metrics(), re.M)
    assert server.request() == first

    programs.run(json.loads(re.search(r"\[.*\]", server.adapt(row.hook))[0]), server.uid)
    server.wait_for_health("ok")
    assert server.request() == second


@for_rows("Valkey")
def test_confirm_needs_no_client_certificate(programs, row):
    """Valkey requires a client certificate by default."""
    server = SERVERS[row.program](programs, row)
    server.client_authentication = f"tls-ca-cert-file {server.write('root.pem', server.stand.pair.root_ca)}"
    server.start_agent(f"{row.hcl}\n{CONFIRM}")
    server.launch()
    wait_for_confirmation(server)
    server.rotate()
    wait_for_confirmation(server)
    server.wait_for_health("ok")
    assert not server.is_serving()


@for_rows("Node.js")
def test_watcher_of_a_file_in_a_directory_sees_each_rotation(programs, row):
    server = DirectoryWatcher(programs, row)
    server.start('directory "/run/leasekeeper/out/tls" { group = "myapp" }')
    follows_rotations(server)


def with_starttls_check(server, hcl):
    server.replacements["/usr/local/bin/confirm-tls"] = server.write("confirm-tls", STARTTLS_SCRIPT, 0o755)
    server.start(f"{hcl}\n{STARTTLS_HOOK}")


@for_rows("MariaDB")
def test_starttls_check_accepts_a_server_that_reloads(programs, row):
    server = SERVERS[row.program](programs, row)
    with_starttls_check(server, row.hcl)
    follows_rotations(server)


@for_rows("MariaDB")
def test_starttls_check_degrades_health_until_the_server_reloads(programs, row):
    server = SERVERS[row.program](programs, row)
    with_starttls_check(server, dataclasses.replace(row, hook="None.").hcl)
    server.wait_for_health("ok")
    first = server.current()
    second = server.rotate()
    server.process.send(signal.SIGHUP)
    assert "confirm-tls" in server.wait_for_health("degraded")
    server.agent.wait_log(f"127.0.0.1:{server.port} does not present")
    assert server.request() == first
    server.database.sql("FLUSH SSL")
    server.wait_for_health("ok")
    assert server.request() == second
