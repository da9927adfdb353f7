"""What tests that write their own agent configuration have in common."""

from pathlib import Path

from daemons import base_env

TOP = Path(__file__).resolve().parents[2]
TEMPLATE = 'template {\n destination = "@/out"\n contents = "{{ (secret \\"database/creds/db\\").Data.username }}"\n}\n'


def snapshot(directory: Path) -> dict[str, tuple[bytes, int, int]]:
    """Return the content, mode and modification time of every file in a directory."""
    return {p.name: (p.read_bytes(), p.stat().st_mode, p.stat().st_mtime_ns) for p in directory.iterdir() if not p.is_socket()}


def socket_activation(*paths: Path | str) -> list[str]:
    """Return a command prefix that passes these sockets. Without --setenv, the variables for sanitizers and coverage would be lost."""
    return ["systemd-socket-activate", *(f"--setenv={name}" for name in base_env()), *(f"--listen={path}" for path in paths)]
