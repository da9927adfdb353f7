"""Requests as reverse proxies, load balancers and Windows programs send them, to notesd and to the agent's TCP ports."""

import http.client
import json
import pathlib
import socket
import subprocess

import pytest
from daemons import ask, base_env, bin_dir
from servers import free_port

LONG_LEASES = {"default_ttl": "1h", "max_ttl": "24h"}


def status_at(port, host, method="GET", path="/agent/v1/health"):
    return ask(http.client.HTTPConnection("127.0.0.1", port, timeout=30), method, path, headers={"Host": host}).status


def tcp_listener(port, *settings):
    return "\n".join(['listener "tcp" {', f'address = "127.0.0.1:{port}"', *settings, "}\n"])


def test_agent_ports_check_the_host_only_where_configured_or_secrets_are_served(stand):
    any_host, restricted, secrets = free_port(), free_port(), free_port()
    stand.provision(**LONG_LEASES).start_agent(top_extra=(
        tcp_listener(any_host, 'role = "metrics_only"')
        + tcp_listener(restricted, 'role = "metrics_only"', 'allowed_hosts = ["Metrics.example"]')
        + tcp_listener(secrets, "tls_disable = true")))
    for path in ("/metrics", "/agent/v1/health"):
        for host in ("proxy.example", "localhost.proxy.example:80"):
            assert status_at(any_host, host, path=path) == 200
            assert status_at(restricted, host, path=path) == 403
        for host in ("metrics.example:443", "localhost", f"127.0.0.1:{restricted}", "[::1]", socket.gethostname()):
            assert status_at(restricted, host, path=path) == 200
    for address in ("192.0.2.7:8271", "[2001:db8::7]"):
        assert (status_at(restricted, address, path="/metrics"), status_at(secrets, address)) == (200, 403)
    assert status_at(restricted, "192.0.2.7.example", path="/metrics") == 403
    assert status_at(secrets, "proxy.example") == 403
    assert status_at(secrets, "localhost") == 200
    assert status_at(any_host, "localhost", "OPTIONS", "*") == 204
    assert stand.agent.ask("OPTIONS", "*").status == 204


@pytest.mark.parametrize(("settings", "error"), [
    (['allowed_hosts = ["*"]'], "is not a host name or address"),
    (['role = "metrics_only"', "allowed_hosts = []"], "names no host"),
    (['role = "metrics_only"', 'allowed_hosts = ["http://proxy.example"]'], "is not a host name or address"),
])
def test_invalid_allowed_hosts_is_a_configuration_error(tmp_path, settings, error):
    config = tmp_path / "agent.hcl"
    config.write_text(tcp_listener(free_port(), *settings))
    run = subprocess.run([pathlib.Path(bin_dir(), "leasekeeperd"), "-check", "-config", config], env=base_env(),
                         capture_output=True, text=True, timeout=60, check=False)
    assert run.returncode != 0
    assert error in run.stdout + run.stderr


def test_notesd_serves_a_foreign_name_only_if_allowed_host_is_given(stand):
    app = stand.start(LONG_LEASES)

    def statuses(allowed_hosts):
        assert app.stop() == 0
        app.allowed_hosts = allowed_hosts
        app.start()
        return [status_at(app.port, host, path="/api/v1/notes") for host in ("localhost", "192.0.2.1", "proxy.example")]
    assert statuses([]) == [200, 200, 421]
    assert statuses(["proxy.example"]) == [200, 421, 200]


def test_notesd_answers_options_asterisk(stand):
    app = stand.start(LONG_LEASES)
    answer = app.ask("OPTIONS", "*")
    assert (answer.status, answer.headers["allow"]) == (204, "GET, HEAD, POST, OPTIONS")
    assert app.ask("GET", "*").status == 400


def test_note_body_may_start_with_a_utf8_bom_and_other_encodings_are_named(stand):
    app = stand.start(LONG_LEASES)
    text = "\ufeffa mark inside the text is kept"

    def post(encoding):
        body = json.dumps({"text": text}, ensure_ascii=False).encode(encoding)
        return app.ask("POST", "/api/v1/notes", body, {"Content-Type": "application/json"})
    answer = post("utf-8-sig")
    assert (answer.status, answer.json().get("text")) == (201, text)
    for encoding in ("utf-16", "utf-16-le", "utf-16-be", "utf-32"):
        answer = post(encoding)
        assert answer.status == 400
        assert "send it as UTF-8" in answer.text
