"""Runs the commands of a manual page, for the integration tests and the deployment tests."""

import contextlib
import pathlib
import re
import textwrap

from stand import TOP, OpenBao, provision


def shell_steps(text):
    """Return [(script, expected output)]. An sh block must succeed; each command of a console block must print what is shown."""
    steps = []
    for language, body in re.findall(r"^```(\w*)\n(.*?)^```$", text, re.M | re.S):
        assert language in ("sh", "console"), f"no test would run this {language} block"
        steps += [(body, None)] if language == "sh" else re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", body, re.M)
    return steps


def tutorial_steps(text):
    """Like shell_steps(), but each script repeats the exports of earlier ones, because a reader stays in one shell."""
    exports = ""
    text = re.sub(r"^## A first try without root\n.*?(?=^## )", "", text, flags=re.M | re.S)  # It stands alone, and has its own test.
    for script, expected in shell_steps(text):
        yield exports + script, expected
        exports += "".join(re.findall(r"^export .*\n", script, re.M))


def code_of(page, beginning):
    """Return the one code block or inline command of a page that has this beginning."""
    return code_in(pathlib.Path(TOP, page).read_text(), beginning)


def code_in(text, beginning):
    pieces = re.findall(r"^```\w*\n(.*?)^```$|`([^`\n]+)`", text, re.M | re.S)
    (code,) = {block or inline for block, inline in pieces if (block or inline).startswith(beginning)}
    return code


def section_of(page, heading):
    """Return the text below the one heading that contains `heading`, up to the next heading."""
    (text,) = re.findall(rf"^#+ [^\n]*{re.escape(heading)}[^\n]*\n(.*?)(?=^##+ |\Z)", pathlib.Path(TOP, page).read_text(), re.M | re.S)
    return text


def blocks_in(text):
    """Return the code blocks of a text, including those in lists."""
    return [textwrap.dedent(block) for block in re.findall(r"^ *```\w+\n(.*?)^ *```$", text, re.M | re.S)]


def check_step(script, expected, done):
    seen = done.stdout + done.stderr
    if expected is None:
        assert done.returncode == 0, f"{script}\n{seen}"
    else:
        pattern = ".*".join(map(re.escape, expected.strip().split("...")))
        assert re.fullmatch(pattern, seen.strip(), re.S), f"$ {script}\n{seen}"


def has_rotated(metrics):
    """Return whether notesd's metrics show that it has replaced its first database user and certificate."""
    return all(f'swaps_total{{secret="{name}",outcome="ok"}} 2' in metrics for name in ("db", "tls"))


def replace_all(text, replacements):
    return re.sub("|".join(map(re.escape, replacements)), lambda found: str(replacements[found[0]]), text)


def drop_notes(database):
    """Drop the database and the users that the manual and provision.py create."""
    users = ", ".join(f"'{user}'" for user in ["vault", *database.users("notes")])
    database.sql(f"DROP DATABASE IF EXISTS notes; DROP USER IF EXISTS {users}")


@contextlib.contextmanager
def empty_servers(scratch, database, name):
    """Start a Vault without mounts. Yield it, the variables that the pages ask for, and an option file for the mysql command."""
    server = OpenBao(scratch, name)
    password = provision.random_password()
    database.sql(f"CREATE USER reader IDENTIFIED BY '{password}'; GRANT ALL ON *.* TO reader WITH GRANT OPTION")
    try:
        server.start()
        variables = {"VAULT_ADDR": server.address, "VAULT_CACERT": server.ca_file, "VAULT_TOKEN": server.vault().token,
                     "DB_HOST": "127.0.0.1", "DB_PORT": str(database.port)}
        yield server, variables, f"[client]\nhost=127.0.0.1\nport={database.port}\nuser=reader\npassword={password}\n"
    finally:
        server.stop()
        database.sql("DROP USER IF EXISTS reader")
        drop_notes(database)
