"""Each common mistake in a first configuration gets a message that leads to its fix."""

import os
import shutil
import socket
import subprocess

import pytest
from agent_support import TEMPLATE
from capabilities import with_cap_chown
from daemons import Agent, base_env
from lease_support import CALM
from servers import wait_until


def wait_log(agent, text):
    wait_until(f"the log to say {text!r}", lambda: text in agent.process.log_text(), 60)


@pytest.mark.root
@pytest.mark.parametrize(("key", "advice"), [("group", "not a member of group 4242; add that group with SupplementaryGroups= "
                                                       "in its unit, with usermod -aG 4242 USER"),
                                             ("user", "only root can give a file to user 4242; set group")])
def test_owner_that_the_agent_cannot_set(stand, key, advice):
    stand.provision(**CALM)
    agent = stand.make_agent()
    path = os.path.join(os.path.dirname(agent.socket), "out")
    agent.config.top_extra = f'secret "a" {{ path = "{stand.names.kv1_path}"  file "{path}" {{ {key} = "4242" }} }}'
    wait_log(agent.start(ready=False), advice)


OUTPUTS = {"file": 'secret "a" { path = "kv/a"  file "@/dir/out" { allow_disk = true  OWNER } }',
           "directory": 'secret "a" { path = "kv/a"  directory "@/dir/out" { allow_disk = true  OWNER } }',
           "template": 'template { contents = "a"  destination = "@/dir/out"  OWNER }'}


@pytest.mark.root
@pytest.mark.parametrize("output", OUTPUTS)
def test_check_as_the_agents_user_warns_of_an_owner_that_it_cannot_set(scratch, output):
    agent = Agent(scratch, "https://127.0.0.1:1", user=scratch.ids.agent)
    directory = agent.dir / "dir"
    directory.mkdir()

    def warnings(owner, prefix=agent.prefix, flag="-check"):
        agent.configure(OUTPUTS[output].replace("OWNER", owner))
        done = subprocess.run([*prefix, agent.program, flag, "-config", agent.config_file], env=base_env(), capture_output=True,
                              text=True, check=False, timeout=60)
        assert done.returncode == 0 and done.stdout.startswith("Valid"), done.stdout + done.stderr
        return [line for line in done.stderr.splitlines() if "4242" in line]

    group, user = 'group = "4242"', 'user = "4242"'
    (warning,) = warnings(group)
    assert f"{directory}/out" in warning and "usermod -aG 4242" in warning and warning.endswith("(warning)")
    assert "only root can give a file to user 4242" in warnings(user)[0]
    assert warnings(group, scratch.ids.prefix(agent.uid, [4242])) == []
    assert warnings(user, with_cap_chown(agent.prefix)) == []
    assert warnings(group, prefix=[]) == []
    assert warnings(group, flag="-check=syntax") == []
    if output != "directory":  # A file that is overwritten keeps its group.
        assert warnings(f"{group}  in_place = true")
        (directory / "out").touch()
        os.chown(directory / "out", agent.uid, 4242)
        assert warnings(group) and warnings(f"{group}  in_place = true") == []
    os.chown(directory, agent.uid, 4242)
    directory.chmod(0o2755)  # New files get the directory's group.
    assert warnings(group) == []


def test_plain_http_to_a_tls_port(scratch, pair):
    agent = Agent.as_vault(scratch, pair.bao.address.replace("https:", "http:")).configure(TEMPLATE).launch()
    try:
        agent.wait_log("this port expects TLS; write https://")
    finally:
        agent.stop()


@pytest.mark.parametrize(("secret_id", "cause"), [("expired", "invalid role or secret ID"), (None, "No such file")])
def test_status_line_shows_a_failed_login(scratch, pair, secret_id, cause):
    root, tag = pair.bao.vault(), f"mistake-{secret_id}".lower()
    root.write(f"sys/auth/{tag}", {"type": "approle"})
    agent = Agent.as_vault(scratch, pair.bao.address, ca_file=pair.bao.ca_file, role_id=tag, secret_id="expired").configure(TEMPLATE)
    agent.edit('method "approle" {', f'method "approle" {{\n mount_path = "auth/{tag}"')
    if not secret_id:
        (agent.dir / "secret-id").unlink()
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(agent.dir / "notify"))
        manager.settimeout(60)
        agent.launch(env={"NOTIFY_SOCKET": str(agent.dir / "notify")})
        try:
            status = next(text for text in (manager.recv(4096).decode() for _ in range(30)) if "STATUS=the login failed" in text)
        finally:
            agent.stop()
    assert cause in status


def test_template_source_that_is_too_large(scratch):
    agent = Agent.as_vault(scratch, "https://127.0.0.1:1").configure('template { source = "@/large"  destination = "@/out" }')
    (agent.dir / "large").write_text("a" * (2 << 20))
    said = agent.check().stdout
    assert "more than 1 MiB; split it into several templates" in said and "permissions" not in said


class Installation:
    """A machine with the packaged accounts. Its /etc and /run are directories that only the check sees under those names."""

    ACCOUNTS = (("leasekeeper", 64010), ("leasekeeper-web", 64011))
    MEMBER_GROUP, OTHER_GROUP = 64012, 64013
    CONFIG = """
        vault { ca_cert = "@/ca.pem" }
        auto_auth {
          method "approle" { config { role_id_file_path = "@/role-id"  secret_id_file_path = "@/secret-id" } }
        }
        template { source = "@/app.tpl"  destination = "/run/app/one"  perms = "0600" }
        template { source = "@/app.tpl"  destination = "/run/app/two"  perms = "0600" }
        certificate "tls" {
          path = "pki/sign/web"
          common_name = "web.example"
          file "/run/app/web.p12" { format = "pkcs12"  password_file = "@/password" }
        }
    """

    def __init__(self, scratch, pair, directory="/etc/leasekeeper", group=64010):
        self.agent = Agent.as_vault(scratch, "https://127.0.0.1:1")
        self.directory = directory
        for name in ("/etc", "/run"):
            self.put(name, None, 0o755)
        self.put("/etc/passwd", "".join(f"{name}:x:{n}:{n}::/:/bin/false\n" for name, n in self.ACCOUNTS), 0o644)
        self.put("/etc/group", f"notes:x:{self.MEMBER_GROUP}:leasekeeper\n", 0o644)
        if os.path.exists("/etc/ld.so.cache"):
            shutil.copy("/etc/ld.so.cache", self.path("/etc"))
        self.put("/etc/leasekeeper.d", None, 0o755)
        self.put(directory, None, 0o750, group)
        with open(pair.bao.ca_file, encoding="ascii") as ca:
            files = {"agent.hcl": self.CONFIG.replace("@", directory), "ca.pem": ca.read(), "role-id": "role", "secret-id": "secret",
                     "app.tpl": "text", "password": "changeit"}
        for name, text in files.items():
            self.put(f"{directory}/{name}", text, 0o640, group)

    def path(self, name):
        return self.agent.dir / name.lstrip("/")

    def put(self, name, text, mode, group=0):
        """Create a file, or a directory if text is None."""
        if text is None:
            self.path(name).mkdir()
        else:
            self.path(name).write_text(text)
        self.protect(name, mode, group)

    def protect(self, name, mode, group=0):
        os.chown(self.path(name), 0, group)
        self.path(name).chmod(mode)

    def move(self, name, to):
        """Change the path of a file in the configuration."""
        config = self.path(f"{self.directory}/agent.hcl")
        config.write_text(config.read_text().replace(f"{self.directory}/{name}", to))

    def check(self, flag="-check", **env):
        """Return the warnings of a check that must pass."""
        if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
            pytest.skip("needs a mount namespace (CAP_SYS_ADMIN)")
        mounts = 'mount -n --bind etc /etc; mount -n --bind run /run; exec "$@"'
        done = subprocess.run(["unshare", "--mount", "sh", "-ec", mounts, "sh", self.agent.program, flag, "-config",
                               f"{self.directory}/agent.hcl"], cwd=self.agent.dir, env={**base_env(), **env},
                              capture_output=True, text=True, check=False, timeout=60)
        assert done.returncode == 0 and done.stdout.startswith("Valid"), done.stdout + done.stderr
        return [line for line in done.stderr.splitlines() if "swap" not in line]


@pytest.mark.root
@pytest.mark.parametrize("name", ["agent.hcl", "ca.pem", "role-id", "secret-id", "app.tpl", "password"])
def test_check_as_root_names_a_file_that_the_agent_cannot_read(scratch, pair, name):
    machine = Installation(scratch, pair)
    assert machine.check() == []
    machine.protect(f"/etc/leasekeeper/{name}", 0o640, machine.OTHER_GROUP)
    (warning,) = machine.check()
    assert f"/etc/leasekeeper/{name} cannot be read by the agent's user, leasekeeper; " in warning
    assert "chgrp leasekeeper" in warning and "SupplementaryGroups=" in warning and warning.endswith("(warning)")
    assert machine.check("-check=syntax") == []
    machine.protect(f"/etc/leasekeeper/{name}", 0o640, machine.MEMBER_GROUP)
    assert machine.check() == []


@pytest.mark.root
@pytest.mark.parametrize("path", ["/etc/private/ca.pem", "/etc/link"])
def test_check_as_root_names_a_directory_that_the_agent_cannot_enter(scratch, pair, path):
    machine = Installation(scratch, pair)
    machine.put("/etc/private", None, 0o700)
    machine.put("/etc/private/ca.pem", machine.path("/etc/leasekeeper/ca.pem").read_text(), 0o644)
    machine.path("/etc/link").symlink_to("private/ca.pem")
    assert machine.check(VAULT_CAPATH=path) == []  # The unit does not inherit root's environment.
    machine.move("ca.pem", path)
    (warning,) = machine.check()
    assert f"{path} cannot be read by the agent's user, leasekeeper, who cannot enter /etc/private; " in warning


@pytest.mark.root
@pytest.mark.quick
def test_check_as_root_knows_the_user_of_an_instance(scratch, pair):
    machine = Installation(scratch, pair, "/etc/leasekeeper.d/web", 64011)
    machine.protect("/etc/leasekeeper.d/web/role-id", 0o640, 64010)
    (warning,) = machine.check()
    assert "role-id cannot be read by the agent's user, leasekeeper-web; " in warning


@pytest.mark.root
@pytest.mark.parametrize("directory", ["/etc/leasekeeper.d/no-account", "/etc/leasekeeper-of-root"])
def test_check_as_root_does_not_guess_a_user(scratch, pair, directory):
    assert Installation(scratch, pair, directory, 0).check() == []


@pytest.mark.root
def test_check_as_root_leaves_credentials_to_systemd(scratch, pair):
    machine, directory = Installation(scratch, pair), "/run/credentials/leasekeeperd.service"
    machine.move("secret-id", f"{directory}/secret-id")
    (warning,) = machine.check()
    assert "is not checked, because systemd provides it only while the unit runs" in warning
    machine.put("/run/credentials", None, 0o755)
    machine.put(directory, None, 0o500)
    machine.put(f"{directory}/secret-id", "secret", 0o400)
    assert machine.check() == []
