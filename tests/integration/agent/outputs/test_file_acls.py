"""No write admits anybody whom neither the configuration nor the previous file admitted. The kernel decides who has access."""

import os
import pwd
import struct
import subprocess
from collections import namedtuple
from pathlib import Path

import pytest
from capabilities import with_cap_chown
from daemons import Agent
from manual import code_of
from servers import wait_until
from vault import FakeVault

pytestmark = [pytest.mark.root, pytest.mark.quick]

APP, BANNED, STAFF, FOREIGN, GUESTS = 64451, 64452, 64461, 64462, 64463
KNOWN = pwd.getpwnam("daemon")  # The agent finds this user's group in the user database.
LOST = "this write lost an entry of its ACL"
VALUE = "{{ (secret `kv/app`).Data.p }}"

# The agent is a member of STAFF, but not of FOREIGN. `readers` names those of Site.people who can read the file after a write.
Case = namedtuple("Case", "acl readers default gid", defaults=("", STAFF))
PRIVATE = f"u::6 u:{APP}:4 g::0 m::4 o::0"
CROWD = " ".join(f"u:{uid}:4" for uid in range(70000, 70200))
TEMPLATES = {
    "private": Case(PRIVATE, ""),
    "long": Case(f"u::6 {CROWD} g::0 m::4 o::0", ""),
    "shared": Case(f"u::6 u:{APP}:4 g::4 m::4 o::0", "staff banned"),
    "named-group": Case(f"u::6 g::0 g:{STAFF}:4 m::4 o::0", "staff banned"),
    "writer": Case(f"u::6 u:{APP}:6 g::4 m::6 o::0", "staff banned"),
    "banned-member": Case(f"u::6 u:{BANNED}:0 g::4 m::4 o::0", "staff"),
    "banned-user": Case(f"u::6 u:{APP}:0 g::4 m::4 o::4", "staff banned foreign guest colleague known"),
    "banned-group": Case(f"u::6 g::4 g:{GUESTS}:0 m::4 o::4", "app staff banned foreign colleague known"),
    "default": Case(PRIVATE, "app", default=f"u::7 u:{APP}:5 g::5 m::5 o::5"),
    "plain": Case("u::6 g::4 o::0", "staff banned"),
}


def set_acl(path, text, kind="access"):
    """As `setfacl --set`, with octal rights. The entries must be in the kernel's order."""
    tags = {"u": (0x01, 0x02), "g": (0x04, 0x08), "m": (0x10,), "o": (0x20,)}
    entries = [struct.pack("<HHi", tags[tag][bool(name)], int(rights), int(name or -1))
               for tag, name, rights in (entry.split(":") for entry in text.split())]
    os.setxattr(path, f"system.posix_acl_{kind}", struct.pack("<I", 2) + b"".join(entries))


class Site:
    """An agent, the directory of its outputs, and the people who try to open them."""

    def __init__(self, scratch, vault, identity):
        self.vault, self.blocks = vault, []
        user = {"root": None, "known": KNOWN.pw_uid}.get(identity, scratch.ids.agent)
        self.agent = Agent(scratch, vault.address, user=user, groups=[STAFF])
        if identity == "cap_chown":
            self.agent.prefix = with_cap_chown(self.agent.prefix)
        self.top = Path(scratch.folder(f"{self.agent.name}-acls", self.agent.uid, 0o755))
        self.people = {"app": (APP, APP), "staff": (64453, STAFF), "banned": (BANNED, STAFF), "foreign": (64454, FOREIGN),
                       "guest": (64455, GUESTS), "colleague": (64456, self.agent.uid), "known": (KNOWN.pw_uid, KNOWN.pw_gid)}

    def file(self, name, case):
        path = self.top / name / "out"
        path.parent.mkdir()
        path.parent.chmod(0o755)
        os.chown(path.parent, self.agent.uid, -1)
        path.write_text("old")
        os.chown(path, self.agent.uid, case.gid)
        set_acl(path, case.acl)
        if case.default:
            set_acl(path.parent, case.default, "default")
        return path

    def template(self, path, keys=""):
        self.blocks.append(f'template {{\n destination = "{path}"\n contents = "{VALUE}"\n {keys}\n}}\n')
        return path

    def keep_open(self):
        """In a pod, a world-readable file stays so, and only its ACL can keep a user out."""
        self.agent.env["KUBERNETES_SERVICE_HOST"] = "127.0.0.1"

    def secret(self, file, directory, keys=""):
        outputs = f'file "{file}" {{ {keys} }}\n directory "{directory}" {{ {keys} }}'
        self.blocks.append(f'secret "app" {{\n path = "kv/app"\n refresh = "1s"\n {outputs}\n}}\n')

    def start(self, *paths):
        self.vault.model.kv["kv/app"] = {"p": "first"}
        self.agent.configure('template_config { static_secret_render_interval = "1s" }\n' + "".join(self.blocks)).launch()
        self.wait_for("first", paths)

    def change(self, value, *paths):
        self.vault.model.kv["kv/app"] = {"p": value}
        self.wait_for(value, paths)

    @staticmethod
    def wait_for(value, paths):
        wait_until(f"{value} in each file", lambda: all(path.exists() and value in path.read_text() for path in paths))

    def access(self, paths, test="-r"):
        """Return, for each path, the names of the people who pass the test."""
        found = {path: set() for path in paths}
        for name, (uid, gid) in self.people.items():
            script = f'for file; do if test {test} "$file"; then echo "$file"; fi; done'
            passed = subprocess.check_output(["sh", "-c", script, "sh", *paths], user=uid, group=gid, extra_groups=[],
                                             text=True, cwd="/")
            for path in paths:
                if str(path) in passed.splitlines():
                    found[path].add(name)
        return found

    def assert_readers(self, expected, writers=None):
        """Nobody may write, except for `writers`."""
        assert self.access(expected) == {path: set(names.split()) for path, names in expected.items()}
        assert self.access(expected, "-w") == {path: set((writers or {}).get(path, "").split()) for path in expected}

    def warnings(self, path):
        return self.agent.log().count(f"{path}: {LOST}")


@pytest.fixture(params=["root", "unprivileged"])
def site(request, scratch):
    with FakeVault(tls=False) as vault:
        made = Site(scratch, vault, request.param)
        yield made
        made.agent.stop()


def backups(expected):
    return {path.with_suffix(".bak"): readers for path, readers in expected.items()}


def test_template_and_its_backup_admit_nobody_new(site):
    site.keep_open()
    paths = {name: site.template(site.file(name, case), "backup = true") for name, case in TEMPLATES.items()}
    expected = {paths[name]: case.readers for name, case in TEMPLATES.items()}
    assert all(set(expected[path].split()) <= readers for path, readers in site.access(expected).items())
    site.start(*expected)
    site.assert_readers(expected | backups(expected))
    site.change("second", *expected)
    site.assert_readers(expected | backups(expected))
    site.agent.stop()
    losers = {"private", "long", "shared", "named-group", "writer"}
    assert {name: site.warnings(path) for name, path in paths.items()} == {name: int(name in losers) for name in paths}


@pytest.mark.parametrize("damage", ["deleted", "replaced", "replaced, with in_place"])
def test_restored_template_admits_nobody_new(site, damage):
    """Each file is up to date at the start, so it keeps its ACL until it is damaged."""
    site.keep_open()
    keys = "in_place = true" if "in_place" in damage else ""
    expected = {site.template(site.file(name, case), keys): case.readers for name, case in TEMPLATES.items()}
    for path in expected:
        path.write_text("first")
    site.start(*expected)
    site.agent.wait_log("ready: ")
    for path in expected:
        if damage == "deleted":
            path.unlink()
            continue
        edited = path.with_suffix(".new")
        edited.touch(0o600)
        os.chown(edited, site.agent.uid, STAFF)
        edited.rename(path)
    site.wait_for("first", expected)
    site.assert_readers(expected)


@pytest.mark.parametrize("keys", ["backup = true", "in_place = true"])
def test_file_that_is_closed_still_refuses_a_banned_member(site, keys):
    path = site.template(site.file("banned", Case(f"u::6 u:{BANNED}:0 g::4 m::4 o::4", "")), keys)
    expected = {path: "staff"}
    site.start(path)
    site.assert_readers(expected | (backups(expected) if "backup" in keys else {}))


def test_file_that_is_written_in_place_keeps_its_acl(site):
    site.keep_open()
    paths = [site.template(site.file(name, case), "in_place = true") for name, case in TEMPLATES.items()]
    before = site.access(paths), site.access(paths, "-w")
    site.start(*paths)
    site.agent.stop()
    assert (site.access(paths), site.access(paths, "-w")) == before
    assert LOST not in site.agent.log()


@pytest.mark.parametrize("site", ["root", "unprivileged", "cap_chown"], indirect=True)
def test_configured_mode_decides_for_every_kind_of_output(site):
    block, written, template = (site.file(name, Case(PRIVATE, "")) for name in ("block", "written", "template"))
    directory = site.top / "set"
    site.template(template, 'perms = "0640"\n backup = true')
    call = f"{{{{ (secret `kv/app`).Data.p | writeToFile `{written}` `` `` `0600` }}}}done"
    site.blocks.append(f'template {{\n destination = "{site.top}/done"\n contents = "{call}"\n}}\n')
    site.secret(block, directory)
    expected = {block: "", written: "", directory / "p": "", template: "staff banned"}
    site.start(*expected)
    site.assert_readers(expected | backups({template: ""}))
    set_acl(directory, f"u::5 u:{APP}:5 g::0 m::5 o::0")
    set_acl(directory / "p", PRIVATE)
    site.assert_readers({directory / "p": "app"})
    site.change("second", *expected)
    site.assert_readers(expected)
    set_acl(block, PRIVATE)
    for path in (block, directory):
        path.unlink()
    site.wait_for("second", expected)
    site.assert_readers(expected)
    site.agent.stop()
    assert [site.warnings(path) for path in (block, directory, template, "a file of writeToFile")] == [1, 1, 1, 1]


@pytest.mark.parametrize("site", ["cap_chown"], indirect=True)
def test_file_that_is_given_away_admits_nobody_new(site):
    closed = {"banned-user": "staff banned", "banned-group": "staff banned"}  # With `user`, other users lose their access.
    expected = {site.template(site.file(name, case), 'user = "64470"'): closed.get(name, case.readers)
                for name, case in TEMPLATES.items()}
    site.start(*expected)
    site.change("second", *expected)
    site.assert_readers(expected)
    assert {path.stat().st_uid for path in expected} == {64470}


def test_user_who_leaves_the_default_acl_cannot_read_the_next_secret(site):
    path = site.template(site.file("default", TEMPLATES["default"]))
    site.start(path)
    site.assert_readers({path: "app"})
    os.removexattr(path.parent, "system.posix_acl_default")
    site.change("second", path)
    site.assert_readers({path: ""})


@pytest.mark.parametrize("site", ["root"], indirect=True)
def test_member_of_a_group_that_may_write_stays_a_reader(site):
    acl = f"u::6 u:{KNOWN.pw_uid}:4 u:{APP}:4 g::6 m::6 o::0"
    path = site.template(site.file("member", Case(acl, "", gid=KNOWN.pw_gid)))
    site.people["member"] = (64457, KNOWN.pw_gid)
    site.start(path)
    site.assert_readers({path: "known member"}, writers={path: "member"})


@pytest.mark.parametrize("site", ["unprivileged"], indirect=True)
def test_group_that_cannot_be_kept_passes_on_no_access(site):
    """The agent overwrites its own file, and the backup admits no group. A setgid directory or a default ACL chooses the readers."""
    cases = {"plain": Case("u::6 g::4 o::0", "foreign"), "public": Case("u::6 g::4 o::4", "foreign"),
             "private": TEMPLATES["private"], "default": TEMPLATES["default"],
             "named": Case(f"u::6 g::0 g:{site.agent.uid}:4 m::4 o::0", "colleague"),
             "banned": Case(f"u::6 g::4 g:{site.agent.uid}:0 m::4 o::0", "foreign"), "setgid": Case("u::6 g::4 o::0", "guest")}
    expected = {site.template(site.file(name, case._replace(gid=FOREIGN)), "backup = true"): case.readers
                for name, case in cases.items()}
    os.chown(site.top / "setgid", -1, GUESTS)
    (site.top / "setgid").chmod(0o2755)
    configured = site.template(site.file("configured", Case("u::6 g::4 o::0", "", gid=FOREIGN)), f'group = "{STAFF}"')
    site.start(*expected, configured)
    overwritten = {site.top / name / "out": "" for name in ("plain", "public", "banned")}
    site.assert_readers(expected | backups(expected | overwritten) | {configured: "staff banned"})
    site.agent.wait_log(f"{site.top}/setgid/out: the agent may not keep the file's group, {FOREIGN}")
    assert "public/out: the agent may not" not in site.agent.log()


@pytest.mark.parametrize("site", ["unprivileged"], indirect=True)
def test_file_whose_group_cannot_be_kept_stays_until_perms_are_set(site):
    """The file is root's, so the agent cannot overwrite it either."""
    reason = "the agent can neither keep the group that reads the file nor overwrite the file"
    path = site.template(site.file("foreign", Case("u::6 g::4 o::0", "", gid=FOREIGN)))
    own = site.template(site.file("own", Case("u::6 g::4 o::0", "", gid=FOREIGN)))
    os.chown(path, 0, -1)
    site.start(own)
    site.agent.wait_log(f"writing {path} failed: {reason}")
    assert path.read_text() == "old"
    site.assert_readers({path: "foreign", own: "foreign"})
    site.agent.stop()
    assert site.agent.run("-check") == 0
    assert site.agent.log().count(reason) == 1 and f'"{path}": {reason}' in site.agent.log()
    assert site.agent.run("-check=live") == 1 and f"fails: {reason}" in site.agent.log()
    site.agent.edit(f'destination = "{path}"', f'destination = "{path}"\n perms = "0640"').launch()
    site.wait_for("first", [path])
    site.assert_readers({path: "colleague"})


@pytest.mark.parametrize("site", ["known"], indirect=True)
def test_agent_that_cannot_keep_the_group_of_its_own_file_is_no_lost_owner(site):
    """A lost owner's group would get read access. The agent must be in the user database to have a known group."""
    del site.people["known"]
    path = site.template(site.file("private", TEMPLATES["private"]._replace(gid=FOREIGN)))
    site.start(path)
    site.assert_readers({path: ""})
    site.agent.stop()
    assert "may not keep the file's owner" not in site.agent.log()


def test_owner_that_cannot_be_kept_still_reads_through_its_group(site):
    """An ACL has admitted the agent to a private file. A backup, and a group without the owner, gain nothing."""
    acl = f"u::6 u:{site.agent.uid}:6 g::0 m::6 o::0"
    own, other = (site.template(site.file(name, Case(acl, "")), "backup = true") for name in ("own", "other"))
    os.chown(own.parent, -1, KNOWN.pw_gid)
    own.parent.chmod(0o2755)
    os.chown(own, KNOWN.pw_uid, KNOWN.pw_gid)
    os.chown(other, KNOWN.pw_uid, STAFF)
    site.people["member"] = (64457, KNOWN.pw_gid)
    is_kept = site.agent.uid == 0
    site.start(own, other)
    site.assert_readers(backups({own: "known" if is_kept else ""}), writers=backups({own: "known" if is_kept else ""}))
    site.change("second", own, other)
    if is_kept:
        site.assert_readers({own: "known", other: "known"}, writers={own: "known", other: "known"})
    else:
        site.assert_readers({own: "known member", other: ""})
    site.agent.stop()
    for path in (own, other):
        assert site.agent.log().count(f"{path}: the agent may not keep the file's owner, {KNOWN.pw_uid}, ") == int(not is_kept)


@pytest.mark.parametrize("site", ["unprivileged"], indirect=True)
def test_owner_outside_the_user_database_may_have_the_files_group(site):
    """A container's user has no known groups. The agent's own group gains nothing, and an overwritten file keeps its owner."""
    acl = f"u::6 u:{site.agent.uid}:6 g::0 m::6 o::0"
    kept, foreign, sticky = (site.template(site.file(name, Case(acl, ""))) for name in ("kept", "foreign", "sticky"))
    for path, gid in ((kept, STAFF), (foreign, FOREIGN), (sticky, STAFF)):
        os.chown(path, site.people["staff"][0], gid)
    os.chown(sticky.parent, 0, STAFF)
    sticky.parent.chmod(0o1775)
    site.start(kept, foreign, sticky)
    site.change("second", kept, foreign, sticky)
    site.assert_readers({kept: "staff banned", foreign: "", sticky: "staff"}, writers={sticky: "staff"})
    site.agent.stop()
    for path, count in ((kept, 1), (foreign, 1), (sticky, 0)):
        assert site.agent.log().count(f"{path}: the agent may not keep the file's owner") == count


@pytest.mark.parametrize("site", ["root"], indirect=True)
def test_wider_default_acl_is_named_until_perms_let_it_decide(site):
    path = site.template(site.file("default", TEMPLATES["default"]))
    same = site.template(site.file("same", Case(PRIVATE, "", default=f"u::7 u:{APP}:5 g::0 m::5 o::0")))
    site.start(path, same)
    site.agent.wait_log(f"{path}: the previous file's ACL refused access that its directory's default ACL grants")
    site.assert_readers({path: "app", same: "app"})
    site.agent.stop()
    assert f"{same}: the previous file's ACL" not in site.agent.log()
    site.agent.edit(f'destination = "{path}"', f'destination = "{path}"\n perms = "0640"').launch()
    site.change("second", path, same)
    site.assert_readers({path: "app staff banned", same: "app"})


@pytest.mark.parametrize("site", ["root"], indirect=True)
def test_upgrade_page_lists_the_files_that_may_have_been_widened(site):
    site.blocks.append('listener "unix" { address = "@/agent.sock" }\n')
    widened = site.template(site.file("with space", TEMPLATES["plain"]), "backup = true")
    site.start(widened, site.template(site.file("private", TEMPLATES["private"]), "backup = true"))
    script = code_of("docs/UPGRADING.md", "curl -sS --unix-socket").replace("/run/leasekeeper/agent.sock", site.agent.socket)
    lines = subprocess.check_output(["sh", "-c", script], text=True).splitlines()
    assert [line[line.index("/"):] for line in lines] == [str(widened), f"{widened}.bak"]


def test_file_system_without_acls_keeps_modes_and_gives_no_warning(site, request):
    if subprocess.run(["unshare", "--mount", "true"], check=False).returncode:
        pytest.skip("needs a mount namespace")
    subprocess.run(["mount", "-t", "ramfs", "none", site.top], check=True)
    request.addfinalizer(lambda: subprocess.run(["umount", "-l", site.top], check=True))
    os.chown(site.top, site.agent.uid, -1)
    site.top.chmod(0o755)
    kept, foreign, block, directory = (site.top / name for name in ("kept", "foreign", "block", "set"))
    for path, gid in {kept: STAFF, foreign: FOREIGN}.items():
        site.template(path, "backup = true").touch()
        os.chown(path, site.agent.uid, gid)
        path.chmod(0o640)
    with pytest.raises(OSError, match="not supported"):
        set_acl(kept, PRIVATE)
    site.secret(block, directory, f'group = "{STAFF}"')
    templates = {kept: "staff banned", foreign: "foreign"}
    lost = {} if site.agent.uid == 0 else {foreign: ""}  # Only an overwrite keeps that group.
    expected = templates | {block: "staff banned", directory / "p": "staff banned"}
    site.start(*expected)
    site.assert_readers(expected | backups(templates | lost))
    for path in (kept, foreign, block, directory):
        path.unlink()
    site.wait_for("first", expected)
    site.assert_readers(expected | lost)
    assert ("that group lost its access" in site.agent.log()) == bool(lost)
    assert "ACL" not in site.agent.log()
