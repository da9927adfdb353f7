"""Compares the owner, group, mode and inode of outputs with those that the reference agent leaves. One run covers the whole table."""

import itertools
import os
import stat
from collections import namedtuple

import pytest
from daemons import Agent
from programs import bao_program

pytestmark = [pytest.mark.root, pytest.mark.vault]

APP, READERS, VOLUME, NAMED = 64444, 64445, 64446, 64447
DIRECTORIES = {"plain": (0, 0, 0o755), "app": (APP, APP, 0o750), "setgid": (0, VOLUME, 0o2770), "sticky": (0, 0, 0o1777),
               "fsgroup": (0, VOLUME, 0o2777)}
OLD_FILES = {"none": None, "no-directory": None, "ours": (0, READERS, 0o640), "theirs": (APP, APP, 0o600),
             "unchanged": (0, READERS, 0o640), "our-link": (0, READERS, 0o640), "their-link": (APP, APP, 0o600)}
DESTINATIONS = {"default": "", "perms": 'perms = "0640"', "user": f'user = "{NAMED}"', "group": f'group = "{NAMED}"\nperms = "0440"'}
WRITES = {"write": "`` `` `0640`", "write-user": f"`{NAMED}` `` `0640`", "write-group": f"`` `{NAMED}` `0640`"}

Row = namedtuple("Row", "directory old setting")
Result = namedtuple("Result", "uid gid mode is_same_inode is_link directory")
ROWS = [Row(*row) for row in itertools.product(DIRECTORIES, OLD_FILES, [*DESTINATIONS, *WRITES])]


def is_planted(row):
    return DIRECTORIES[row.directory][2] & stat.S_IWOTH and row.old.startswith("their")


def give(path, uid, gid, mode):
    os.chown(path, uid, gid)
    path.chmod(mode)


def prepare(top, row):
    directory = top / "_".join(row)
    directory.mkdir()
    give(directory, *DIRECTORIES[row.directory])
    path = directory / ("new/deep/out" if row.old == "no-directory" else "out")
    if old := OLD_FILES[row.old]:
        file = directory / "target" if row.old.endswith("link") else path
        file.write_text("new" if row.old == "unchanged" else "old")
        give(file, *old)
        if file != path:
            path.symlink_to(file.name)
            os.lchown(path, *old[:2])
    return path


def block(top, row, path):
    if row.setting in DESTINATIONS:
        return f'template {{\ndestination = "{path}"\ncontents = "new{{{{/* {path} */}}}}"\n{DESTINATIONS[row.setting]}\n}}\n'
    call = f"writeToFile `{path}` {WRITES[row.setting]} `new`"
    return f'template {{\ndestination = "{top}/{"_".join(row)}.done"\ncontents = "{{{{ {call} }}}}done"\n}}\n'


def render(agent, mount, umask, rows):
    paths = {row: prepare(agent.dir, row) for row in rows}
    inodes = {row: path.stat().st_ino for row, path in paths.items() if not is_planted(row) and path.exists()}
    agent.prefix += ["sh", "-c", f'umask {umask:o} && exec "$@"', "sh"]
    agent.configure("".join(block(agent.dir, row, path) for row, path in paths.items()), state_dir=False)
    agent.edit('method "approle" {', f'method "approle" {{\nmount_path = "{mount}"').edit("config {", "config = {")
    env = {"HOME": str(agent.dir), "RUNTIME_DIRECTORY": str(agent.dir / "run"), "CHECKPOINT_DISABLE": "1"}
    try:
        assert agent.run("-exit-after-auth", env=env) == 0, agent.log()
    finally:
        agent.stop()
    results = {}
    for row, path in paths.items():
        assert path.read_text() == "new", row
        file, parent = path.stat(), path.parent.stat()
        results[row] = Result(file.st_uid, file.st_gid, stat.filemode(file.st_mode), file.st_ino == inodes.get(row), path.is_symlink(),
                              (parent.st_uid, parent.st_gid, stat.filemode(parent.st_mode)))
    return results


@pytest.mark.parametrize("umask", [0o022, 0o027, 0o077], ids=oct)
def test_outputs_have_the_permissions_that_the_reference_agent_gives(scratch, pair, umask):
    root, mount = pair.bao.vault(), f"auth/permissions{umask}"
    root.write(f"sys/{mount}", {"type": "approle"})
    root.write(f"{mount}/role/r", {"role_id": "role"})
    secret_id = root.write(f"{mount}/role/r/secret-id")["data"]["secret_id"]
    ours, reference = (Agent.as_vault(scratch, pair.bao.address, ca_file=pair.bao.ca_file, secret_id=secret_id) for _ in range(2))
    reference.program = reference.link = bao_program()

    # For planted files, the reference's result depends on the kernel's fs.protected_* settings.
    expected = render(reference, mount, umask, [row for row in ROWS if not is_planted(row)])
    results = render(ours, mount, umask, ROWS)
    for row, result in expected.items():
        if row.old.startswith("their") and result.uid != APP:  # The old owner may still have the old file open.
            expected[row] = result._replace(is_same_inode=False)
    assert not [f"{row}: {results[row]} instead of {result}" for row, result in expected.items() if results[row] != result]
    for row in filter(is_planted, ROWS):
        assert APP not in (results[row].uid, results[row].gid), row
        assert results[row].mode.endswith("------" if row.setting in ("default", "user") else "-----"), row
    assert "sticky_theirs_perms/out was replaced without keeping its owner" in ours.log()
    assert "was replaced instead of being written in place" in ours.log()
