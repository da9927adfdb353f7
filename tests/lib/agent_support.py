"""What tests that write their own agent configuration have in common."""

from pathlib import Path

TOP = Path(__file__).resolve().parents[2]
TEMPLATE = 'template {\n destination = "@/out"\n contents = "{{ (secret \\"database/creds/db\\").Data.username }}"\n}\n'


def snapshot(directory: Path) -> dict[str, tuple[bytes, int, int]]:
    """Return the content, mode and modification time of every file in a directory."""
    return {p.name: (p.read_bytes(), p.stat().st_mode, p.stat().st_mtime_ns) for p in directory.iterdir() if not p.is_socket()}
