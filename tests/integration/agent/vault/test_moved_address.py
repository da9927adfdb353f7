"""The saved token and leases follow Vault to a new address, if one start lists both addresses."""

import pytest

from scene import secret
from servers import wait_until


@pytest.fixture
def new(scene):
    """Starts the agent, which removes its secret ID's file, and returns another node of the same cluster."""
    scene.agent.login.block = scene.agent.login.block.replace("after_reading = false", "after_reading = true")
    scene.start(secret("db"), secret("app", "kv/notes/dbinfo"))
    node = scene.other_vault()
    node.model = scene.model
    return node


def restart_at(scene, *nodes):
    scene.stop()
    scene.agent.address = ",".join(node.address for node in nodes)
    scene.agent.write_config()
    scene.agent.launch()
    wait_until("the socket", scene.agent.health)


def assert_same_login(scene):
    scene.model.kv["kv/notes/dbinfo"] = {"host": "moved"}
    scene.rotate("app")
    wait_until("a read from Vault", lambda: "moved" in scene.read("app").text)
    scene.wait_good()
    assert scene.model.counts["login"] == 1


def test_move_in_steps_keeps_the_token_and_the_lease(scene, new):
    restart_at(scene, new, scene.vault)
    scene.vault.down()
    restart_at(scene, new)
    assert_same_login(scene)
    assert len(scene.model.leases) == 1


def test_move_that_is_undone_in_steps_keeps_the_lease(scene, new):
    new.down()
    for nodes in ([new, scene.vault], [new], [new, scene.vault], [scene.vault]):
        restart_at(scene, *nodes)
    assert_same_login(scene)
    assert len(scene.model.leases) == 1


def test_move_that_is_undone_at_once_keeps_the_login(scene, new):
    new.down()
    restart_at(scene, new, scene.vault)
    restart_at(scene, new)
    restart_at(scene, scene.vault)
    assert_same_login(scene)


def test_move_to_another_cluster_ends_with_its_own_lease(scene, new):
    other = scene.other_vault()
    other.model.secret_ids = scene.model.secret_ids
    restart_at(scene, new, scene.vault, other)
    restart_at(scene, other)
    wait_until("the other cluster's password", lambda: any(value in scene.read("db").text for value in list(other.model.given)))


def test_address_that_cannot_be_saved_is_reported_once(scene, new):
    scene.stop()
    scene.agent.state.chmod(0o500)
    restart_at(scene, new, scene.vault)
    scene.agent.state.chmod(0o700)
    assert scene.agent.log().count("saving Vault's new address failed: Permission denied") == 1
    restart_at(scene, new, scene.vault)
    restart_at(scene, new)
    assert_same_login(scene)
