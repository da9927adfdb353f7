"""Two configurations take turns on one state_dir. Neither deletes the other's files or revokes its leases."""

import pytest

from daemons import approle
from scene import forever, secret
from servers import wait_until

LOGIN = "auth/approle/login"
WARNING = "was last used with other -config paths or variables"


def block(name, file):
    return secret(name, "database/creds/db", 'grace = "1s"', f'file "@/{file}" {{ }}')


def saved_secrets(agent):
    return {path.name for path in agent.state.glob("secret-*.json")}


def run_once(scene, text, **env):
    agent = scene.start(text, env=env)
    saved = saved_secrets(agent)
    scene.stop()
    return saved


@pytest.mark.quick
def test_other_variable_leaves_the_first_file_and_lease(scene):
    text, agent = block("${env.APP}", "${env.APP}.json"), scene.agent
    run_once(scene, text, APP="shop")
    assert run_once(scene, text, APP="blog") == {"secret-blog.json"}
    assert WARNING in agent.log() and agent.read("shop.json") and len(scene.model.leases) == 2
    assert scene.count(LOGIN) == 1
    run_once(scene, text, APP="blog")
    assert WARNING not in agent.log() and agent.read("shop.json")


def test_other_path_and_vault_address_leave_the_first_file(scene):
    agent = scene.agent
    run_once(scene, block("shop", "shop.json"))
    agent.config_file = agent.dir / "blog.hcl"
    agent.address = agent.address.replace("127.0.0.1", "localhost")
    run_once(scene, block("blog", "blog.json"))
    assert WARNING in agent.log() and agent.read("shop.json")


def test_other_role_leaves_the_first_token_even_after_a_failed_start(scene):
    text, agent = block("${env.APP}", "${env.APP}.json") + 'on_stop = "${env.STOP}"\n', scene.agent
    run_once(scene, text, APP="shop", STOP="keep")
    tokens, leases = set(scene.model.tokens), set(scene.model.leases)
    scene.model.role_ids.add("blog")
    agent.login = approle(lambda: "blog", lambda: next(iter(scene.model.secret_ids)))
    scene.vault.script(LOGIN, forever({"status": 500}))
    scene.start(text, env={"APP": "blog", "STOP": "keep"}, ready=False).wait_log(WARNING)
    scene.stop()
    scene.vault.script(LOGIN, [])
    run_once(scene, text, APP="blog", STOP="revoke")
    assert (set(scene.model.tokens), set(scene.model.leases)) == (tokens, leases)


def test_revoking_stop_with_the_same_role_ends_only_its_own_lease(scene):
    text = block("${env.APP}", "${env.APP}.json") + 'on_stop = "${env.STOP}"\n'
    run_once(scene, text, APP="shop", STOP="keep")
    leases = set(scene.model.leases)
    run_once(scene, text, APP="blog", STOP="revoke")
    assert set(scene.model.leases) == leases


def test_release_directory_keeps_the_lease_of_its_template(scene):
    text = 'template { destination = "@/${env.RELEASE}"  contents = "{{ (secret `database/creds/db`).LeaseID }}" }\n'
    run_once(scene, text, RELEASE="r1")
    run_once(scene, text, RELEASE="r2")
    assert scene.agent.read("r1") == scene.agent.read("r2") != ""


def test_variable_that_a_reload_introduced_counts_too(scene):
    text = block("${env.APP}", "${env.APP}.json")
    agent = scene.start(block("shop", "shop.json"), env={"APP": "shop"})
    agent.blocks = [text]
    agent.write_config()
    assert scene.ask("POST", "reload").status == 200
    scene.stop()
    run_once(scene, text, APP="blog")
    assert agent.read("shop.json")


def test_release_directory_keeps_its_lease(scene):
    text, agent = block("db", "${env.RELEASE}.json"), scene.agent
    run_once(scene, text, RELEASE="r1")
    run_once(scene, text, RELEASE="r2")
    assert agent.read("r1.json") == agent.read("r2.json") != ""


@pytest.mark.parametrize("is_moved", [False, True], ids=["edited", "moved"])
def test_same_configuration_still_cleans_up_a_removed_block(scene, is_moved):
    agent = scene.agent
    kept = block("kept", "kept.json") if is_moved else ""
    run_once(scene, kept + block("old", "old.json"))
    if is_moved:
        agent.config_file = agent.dir / "moved.hcl"
    scene.start(kept + block("new", "new.json"))
    wait_until("the old block to be cleaned up", lambda: not agent.read("old.json") and "secret-old.json" not in saved_secrets(agent))
    assert WARNING not in agent.log() and len(scene.model.leases) == 1 + is_moved
