"""A running agent keeps no copy of a proxied request or response that has ended."""

import base64
import os

import pytest
from oracle import no_sanitizer
from proxy_support import start
from secret_search import what_is_left
from servers import wait_until

pytestmark = [pytest.mark.vault, pytest.mark.root]


@no_sanitizer("a sanitizer keeps copies of stack frames")
def test_finished_requests_and_responses_leave_no_copy(stand):
    agent = start(stand, 'path "{transit}/+/billing" {{ capabilities = ["update"] }}')
    # Finding the path of the configuration shows that the search works.
    sought = {"control": os.fsencode(agent.config_file)}

    def post(action, body, status=200):
        response = stand.stranger.ask(agent.socket, "POST", f"/v1/{stand.transit}/{action}/billing", body)
        assert response.status == status, response.text
        return response.json().get("data")

    for repeats in (2048, 1):
        piece = base64.b64encode(os.urandom(24))
        plaintext = piece.decode() * repeats
        ciphertext = post("encrypt", {"plaintext": plaintext})["ciphertext"]
        post("decrypt", {"ciphertext": plaintext}, 400)
        assert post("decrypt", {"ciphertext": ciphertext})["plaintext"] == plaintext
        sought.update(plaintext=piece, ciphertext=ciphertext[-40:-8].encode())
        # The deadline is below the idle timeout of a connection, whose closing would wipe its buffers anyway.
        wait_until("the copies to be wiped", lambda: what_is_left(agent.process.pid, sought) == {"control"}, 20, 0.3)
