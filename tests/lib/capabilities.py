"""Capabilities for a daemon that runs as an unprivileged user."""


def with_cap_chown(prefix):
    """Change a command prefix of Ids.prefix(), so that the program keeps CAP_CHOWN as with systemd's AmbientCapabilities=."""
    return [*(f"{word},+chown" if word.endswith("=-all") else word for word in prefix), "--ambient-caps=+chown"]
