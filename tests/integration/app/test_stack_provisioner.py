"""The Compose stack's provisioner, which `docker compose restart` starts while Vault is still down."""

import concurrent.futures
import importlib.util
import socket

import pytest

from servers import TOP, OpenBao, free_port


@pytest.fixture
def provisioner(tmp_path):
    """The program, with the files of a stack that is already set up."""
    spec = importlib.util.spec_from_file_location("provisioner", f"{TOP}/compose/provisioner/setup.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    for name in ("DONE", "ROOT_TOKEN", "OPERATOR_TOKEN"):
        setattr(module, name, str(tmp_path / name))
    (tmp_path / "DONE").touch()
    return module


def test_provisioner_waits_for_a_restarting_vault(provisioner, scratch, capsys):
    server = OpenBao(scratch, "restarting")
    provisioner.ADDRESS, provisioner.CA_FILE = server.address, server.ca_file
    try:
        server.start()
        server.stop()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            # The first attempt must fail before Vault returns.
            with socket.create_server(("127.0.0.1", server.port)) as listener:
                listener.settimeout(60)
                running = pool.submit(provisioner.set_up)
                listener.accept()[0].close()
            server.start()
            running.result()
    finally:
        server.stop()
    assert "all is set up already" in capsys.readouterr().out


def test_provisioner_gives_up_and_names_the_cause(provisioner):
    provisioner.ADDRESS, provisioner.WAIT_SECONDS = f"http://127.0.0.1:{free_port()}", 0
    with pytest.raises(provisioner.Failed, match=r"Vault is not ready .*Connection refused.*make logs"):
        provisioner.set_up()
