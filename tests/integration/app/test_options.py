"""What notesd says about mistakes in its options."""

import os
import re
import subprocess

import pytest

from daemons import base_env, bin_dir
from servers import Process, free_port

NOTESD = os.path.join(bin_dir(), "notesd")
pytestmark = pytest.mark.quick


def log_until_listening(tmp_path, url, variables):
    command = [NOTESD, "--listen", url, "--agent", str(tmp_path / "none")]
    process = Process("notesd", command, str(tmp_path / "log"), {**base_env(), **variables})
    try:
        process.wait_for("notesd to listen", lambda: f"listening on {url}" in process.log_text())
    finally:
        process.stop()
    return process.log_text()


def test_only_variables_that_resemble_an_option_get_a_warning(tmp_path):
    misspelled = {"NOTESD_ALLOWED_HOSTS": "NOTESD_ALLOWED_HOST", "NOTESD_LOGLEVEL": "NOTESD_LOG_LEVEL",
                  "NOTESD_db_wait": "NOTESD_DB_WAIT"}
    others = ["NOTESD_ALLOWED_HOST", "NOTESD_PORT", "NOTESD_PORT_5000_TCP_ADDR", "NOTESD_SERVICE_HOST", "NOTESD_SERVICE_PORT_HTTP",
              "NOTESD_LOG_PORT", "NOTESD_VERSION", "NOTESD_", "ALLOWED_HOSTS"]
    log = log_until_listening(tmp_path, f"http://127.0.0.1:{free_port()}", dict.fromkeys([*misspelled, *others], "private.example"))
    assert dict(re.findall(r"warn (\S+) is ignored: did you mean (\w+)\?", log)) == misspelled
    assert "private.example" not in log


@pytest.mark.parametrize("scheme", ["http", "https"])
def test_url_that_notesd_advises_for_a_host_name_works(tmp_path, scheme):
    port = free_port()
    run = subprocess.run([NOTESD, "--listen", f"{scheme}://localhost:{port}", "--agent", tmp_path / "none"],
                         env=base_env(), capture_output=True, text=True, timeout=60, check=False)
    assert run.returncode == 1
    advice = re.search(r"as in (\S+) or", run.stderr)[1]
    assert advice == f"{scheme}://127.0.0.1:{port}"
    log_until_listening(tmp_path, advice, {})


def test_advice_does_not_repeat_an_invalid_port(tmp_path):
    run = subprocess.run([NOTESD, "--listen", "http://127.0.0.1:70000", "--agent", tmp_path / "none"],
                         env=base_env(), capture_output=True, text=True, timeout=60, check=False)
    assert run.returncode == 1
    assert "as in http://127.0.0.1:5000 or http://[::1]:5000" in run.stderr
