"""Runs the leasekeeper command with its output in a pipe or on a pseudo-terminal."""

import errno
import os
import pty
import subprocess

from daemons import base_env, bin_dir


def command(socket: str, *words: str) -> list[str]:
    return [os.path.join(bin_dir(), "leasekeeper"), "-socket", socket, *words]


def in_pipe(socket: str, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command(socket, *words), capture_output=True, text=True, check=False, env=base_env(), timeout=60)


def on_terminal(arguments: list[str], **env: str) -> str:
    """Return what a successful command shows. It has no colours unless env sets TERM."""
    reader, writer = pty.openpty()
    output = b""
    with subprocess.Popen(arguments, stdout=writer, stderr=writer, env={**base_env(), "TERM": "dumb", **env}) as process:
        os.close(writer)
        try:
            while chunk := os.read(reader, 65536):
                output += chunk
        except OSError as error:
            if error.errno != errno.EIO:  # Linux reports the end of a terminal's output in this way.
                raise
        finally:
            os.close(reader)
    assert process.returncode == 0, output
    return output.decode().replace("\r\n", "\n")
