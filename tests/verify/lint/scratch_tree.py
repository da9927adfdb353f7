"""A temporary source tree for the self-tests of the lint."""

import contextlib
import os
import tempfile

import lint


@contextlib.contextmanager
def a_tree(files):
    before = os.getcwd()
    with tempfile.TemporaryDirectory() as root:
        os.chdir(root)
        try:
            for name, text in files.items():
                os.makedirs(os.path.dirname(name), exist_ok=True)
                with open(name, "w", encoding="utf-8") as f:
                    f.write(text)
            yield lint.Tree()
        finally:
            os.chdir(before)
