"""The fixtures get valid secret IDs even while the server tidies its AppRole mount."""

import threading
import uuid

import pytest

pytestmark = pytest.mark.vault


@pytest.fixture
def tidied_mount(pair):
    root, mount = pair.bao.vault(), f"auth/tidied{uuid.uuid4().hex[:8]}"
    root.write(f"sys/{mount}", {"type": "approle"})
    root.write(f"{mount}/role/r", {"role_id": "r", "token_type": "batch"})
    is_over = threading.Event()

    def tidy():
        while not is_over.is_set():
            root.write(f"{mount}/tidy/secret-id")

    thread = threading.Thread(target=tidy)
    thread.start()
    yield mount
    is_over.set()
    thread.join()
    root.call("DELETE", f"sys/{mount}")


@pytest.mark.parametrize("is_wrapped", [False, True])
def test_every_new_secret_id_logs_in(pair, tidied_mount, is_wrapped):
    root = pair.bao.vault()
    for _ in range(100):
        response = root.write(f"{tidied_mount}/role/r/secret-id", headers={"X-Vault-Wrap-TTL": "10m"} if is_wrapped else None)
        if is_wrapped:
            response = root.with_token(response["wrap_info"]["token"]).write("sys/wrapping/unwrap")
        secret_id = response["data"]["secret_id"]
        assert root.write(f"{tidied_mount}/login", {"role_id": "r", "secret_id": secret_id})["auth"]
        # A tidy of few secret IDs is short, so more of them overlap with a creation.
        root.write(f"{tidied_mount}/role/r/secret-id/destroy", {"secret_id": secret_id})
