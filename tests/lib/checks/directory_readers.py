"""Replaces certificate directories while threads read them."""

import contextlib
import itertools
import os
import stat
import threading
import time
from pathlib import Path

from scene import certificate
from servers import wait_until


class Reader(threading.Thread):
    """Opens directories in turn as often as it can and reads what stands side by side in each."""

    def __init__(self, paths, certificates):
        super().__init__(daemon=True)
        self.paths, self.owner = itertools.cycle(paths), {c.strip(): k.strip() for c, k in certificates}
        self.seen, self.reads, self.wrong, self.done = set(), 0, None, False

    def run(self):
        while not self.done and not self.wrong:
            try:
                self._once(next(self.paths))
            except FileNotFoundError:
                pass  # two swaps while it was being read: as a reader must, read again
            except OSError as e:
                self.wrong = repr(e)

    def _once(self, path):
        folder = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
        try:
            texts = []
            for name in ("cert.pem", "key.pem"):
                fd = os.open(name, os.O_RDONLY, dir_fd=folder)
                texts.append(os.read(fd, 65536).decode())
                os.close(fd)
        finally:
            os.close(folder)
        self.reads += 1
        self.seen.add(texts[0])
        if self.owner.get(texts[0].strip()) != texts[1].strip():
            self.wrong = "a key beside another certificate: " + texts[0][:200]
ROUNDS, READERS = 95, 3


def sets_of(parent, name):
    """Return the hidden directories that hold a set of files. The sticky ones only have links to the current set."""
    sets = []
    for entry in Path(parent).glob(f".{name}.*"):
        with contextlib.suppress(FileNotFoundError):
            if not entry.lstat().st_mode & stat.S_ISVTX:
                sets.append(entry)
    return sets


def replace_directories(scene, count, after_each=lambda: None):
    """So many certificates are replaced 95 times, while readers that never rest see each one with its own key."""
    tomorrow = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() + 86400))
    yesterday = time.strftime("%Y%m%d%H%M%SZ", time.gmtime(time.time() - 86400))
    # A number that shares no factor with that of the secrets: else each would be given the same ones again and again.
    pairs = [scene.vault.authority.make_for("notes.localhost", yesterday, tomorrow) for _ in range(7 if count % 7 else 4)]
    turn = itertools.count()

    def edit(content):
        certificate_pem, key = pairs[next(turn) % len(pairs)]
        return {**content, "data": {**content["data"], "certificate": certificate_pem, "private_key": key}}

    names = [f"tls{i}" for i in range(count)]
    vault = scene.other_vault(tls=False)  # a handshake for each would take longer than all the rest
    vault.model, scene.agent.address = scene.model, vault.address
    for name in names:  # a ready answer: nothing is signed for each
        usual = {"request_id": "r", "lease_id": "", "lease_duration": 0, "renewable": False, "mount_type": "pki", "data": {}}
        vault.script(f"pki/issue/{name}", [{"usual": True, "edit": edit, "forever": True}])
        scene.model.ready[f"pki/issue/{name}"] = usual
    out = os.path.join(scene.agent.out, "")
    scene.start(*(certificate(name, f"pki/issue/{name}", "mint_burst = 100", f'directory "{out}{name}" {{ }}') for name in names),
                vault=["rate_limit = 1000"])
    readers = [Reader([out + name for name in names[i::READERS]], pairs) for i in range(READERS)]
    for reader in readers:
        reader.start()
    for _ in range(ROUNDS):
        made = scene.model.counts["ready"]
        assert scene.ask("POST", "/agent/v1/rotate").status == 202
        wait_until("new ones", lambda made=made: scene.model.counts["ready"] >= made + len(names), 30, 0.002)
        after_each()
    wait_until("the files", lambda: scene.health()["status"] == "ok")
    for reader in readers:
        reader.done = True
        reader.join(10)
        assert not reader.wrong, reader.wrong
        assert reader.reads > 50 and len(reader.seen) == len(pairs)
    assert scene.model.counts["ready"] >= count * ROUNDS
    for name in names:
        # The current one, and the one before for a reader that opened it. The last may just be written.
        wait_until(f"two directories of {name}",
                   lambda name=name: len(sets_of(out, name)) == 2)
