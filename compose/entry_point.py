"""Completes the sidecar's `leasekeeper exec` entry point from the configuration of the application's image."""

import dataclasses
import json
import re
import signal
from typing import Any

# `leasekeeper exec` takes a program that listens on a lower TCP port for a service.
FIRST_EPHEMERAL_PORT = 32768
# The two lines of sidecar/compose.yaml, split where words are inserted.
TEMPLATE = re.compile(r"^(    entrypoint: \[\S+, exec)(, .*, --)\]\n    command: \[\]$", re.M)
SIGNAL_NAMES = {member.value: member.name.removeprefix("SIG") for member in signal.Signals}
# Docker knows some signals by more names than `leasekeeper exec` does.
SIGNAL_ALIASES = {"CLD": "CHLD", "IO": "POLL", "IOT": "ABRT"}
REAL_TIME_SIGNALS = {"RTMIN": 34, "RTMAX": 64}


@dataclasses.dataclass
class EntryPoint:
    restart_options: list[str]  # Each makes `leasekeeper exec` restart any program, even a one-off job.
    image_entry_point: list[str]
    command: list[str]


def exposes_service_port(config: dict[str, Any]) -> bool:
    ports = (port.partition("/") for port in config.get("ExposedPorts") or {})
    return any(protocol in ("tcp", "") and int(number.partition("-")[0]) < FIRST_EPHEMERAL_PORT for number, _, protocol in ports)


def stop_signal(config: dict[str, Any]) -> str:
    """Return the name that -restart-signal takes. Docker also accepts a number, lower case, or an offset from RTMAX."""
    name = (config.get("StopSignal") or "TERM").upper().removeprefix("SIG")
    if real_time := re.fullmatch(r"(RTMIN|RTMAX)([+-]\d+)?", name):
        name = str(REAL_TIME_SIGNALS[real_time[1]] + int(real_time[2] or 0))
    if name.isdigit():
        offset = int(name) - REAL_TIME_SIGNALS["RTMIN"]
        name = f"RTMIN+{offset}" if offset >= 0 else SIGNAL_NAMES.get(int(name), name)
    return SIGNAL_ALIASES.get(name, name)


def of_image(config: dict[str, Any]) -> EntryPoint:
    """`config` is the field Config of `docker image inspect`."""
    options = [] if exposes_service_port(config) else ["-on-change", "restart"]
    if stop_signal(config) != "TERM":
        options += ["-restart-signal", stop_signal(config)]
    image_entry_point = config.get("Entrypoint") or []
    if image_entry_point == [""]:  # An image resets its base's entry point this way.
        image_entry_point = []
    return EntryPoint(options, image_entry_point, config.get("Cmd") or [])


def quoted(word: str) -> str:
    """JSON's strings are valid in YAML. Compose would expand a single dollar sign."""
    return json.dumps(word, ensure_ascii=False).replace("$", "$$")


def complete(compose_file: str, entry: EntryPoint) -> str:
    """The image's entry point becomes part of ours, so that `docker compose run app ARGUMENTS` keeps its meaning."""
    options = "".join(f", {word}" for word in entry.restart_options)
    program = "".join(f", {quoted(word)}" for word in entry.image_entry_point)
    command = ", ".join(map(quoted, entry.command))
    return TEMPLATE.sub(lambda lines: f"{lines[1]}{options}{lines[2]}{program}]\n    command: [{command}]", compose_file)
