"""Runs a script as a reader's shell does, which continues after a failure, but still reports each failure.

With `bash -e` or `pipefail`, a test would stop a procedure at a point where the reader's shell carries on.
"""

import re
import shlex
import subprocess

MARK = "plain shell: failed with status"
# ERR misses a failure in the middle of a pipeline, so DEBUG and EXIT check PIPESTATUS. Status 141 only means that the next command
# has stopped reading. A subshell cannot set a variable of the main shell, so it sends SIGURG, which other programs ignore.
PRELUDE = f"""
_failed() {{
    printf '{MARK} %s: %s\\n' "$1" "${{_command%%$'\\n'*}}" >&2
    if [ "$BASHPID" = $$ ]; then _status=${{_status:-$1}}; else kill -URG $$; fi
}}
_check_pipeline() {{
    while [ $# -gt 1 ]; do
        case $1 in 0|141) shift ;; *) _failed "$1"; return 0 ;; esac
    done
}}
_before_command() {{
    _check_pipeline "$@"
    if [ "$BASHPID" != "$_shell" ]; then _shell=$BASHPID; trap '_check_pipeline "${{PIPESTATUS[@]}}"' EXIT; fi
}}
_check_list() {{ [ "$1" = 0 ] || _failed "$1"; }}
_shell=$$ _command=
set -o errtrace -o functrace
trap '_is_failed=1' URG
trap '_failed $?' ERR
trap '_before_command "${{PIPESTATUS[@]}}"' DEBUG
"""


def is_complete(text):
    """Return whether an interactive shell would run this text, instead of prompting for another line."""
    if text.endswith("\\\n"):
        return False
    parsed = subprocess.run(["bash", "-n"], input=text, capture_output=True, text=True, check=False)
    return parsed.returncode == 0 and not parsed.stderr


def commands_of(script):
    """Split a script into the commands that an interactive shell runs one by one."""
    commands, text = [], ""
    for line in script.removesuffix("\n").split("\n"):
        text += line + "\n"
        if not text.strip() or (text.lstrip().startswith("#") and text.count("\n") == 1):
            text = ""
        elif is_complete(text):
            commands.append(text)
            text = ""
    assert not text, f"this is not a complete command: {text}"
    return commands


def arguments(script, setup=""):
    """Return the command line that runs the script after `setup`, which is not checked and may define functions.

    The shell exits with the status of the first failure, even if later commands succeed. A condition, or a command before `||`,
    may fail. If the script ends with `exec`, only failures() reveals an earlier failure.
    """
    # ERR also misses a failure before `&&`, so the status of each whole command is checked.
    checked = "".join(f"_command={shlex.quote(command)}\n{command}_check_list $?\n" for command in commands_of(script))
    return ["bash", "-c", f"{setup}\n{PRELUDE}{checked}exit ${{_status:-${{_is_failed:-0}}}}"]


def command_line(script, setup=""):
    """Like arguments(), but as a string for another shell, such as that of a container."""
    return shlex.join(arguments(script, setup))


def failures(stderr):
    """Return the first line of each command that failed, in order."""
    return list(dict.fromkeys(re.findall(rf"{MARK} \d+: (.*)", stderr)))
