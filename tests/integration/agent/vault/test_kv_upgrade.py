"""A KV mount changes from version 1 to 2 under a running agent."""

import json
import signal
import uuid

import pytest
from daemons import Agent, approle
from servers import wait_until

pytestmark = pytest.mark.vault
MESSAGE = "has changed from KV version 1 to 2"
OLD, NEW = "{{ .Data.p }}", "{{ .Data.data.p }}"


def agent_on_kv1(scratch, pair):
    """Return an administrator's client, a new KV version 1 mount with the secret `app`, and an agent that may read it."""
    root, tag = pair.bao.vault(), f"kv{uuid.uuid4().hex[:8]}"
    root.write(f"sys/mounts/{tag}", {"type": "kv"})
    root.write(f"sys/auth/{tag}", {"type": "approle"})
    root.write(f"sys/policies/acl/{tag}", {"policy": f'path "{tag}/*" {{ capabilities = ["read"] }}'})
    root.write(f"auth/{tag}/role/r", {"token_policies": tag, "role_id": tag})
    root.write(f"{tag}/app", {"p": "first"})
    login = approle(lambda: tag, lambda: root.write(f"auth/{tag}/role/r/secret-id", {})["data"]["secret_id"],
                    keys=f'mount_path = "auth/{tag}"')
    return root, tag, Agent(scratch, pair.bao.address, pair.bao.ca_file, login=login)


@pytest.mark.parametrize("value_changes_too", [False, True])
def test_templates_keep_their_files_until_they_are_corrected(scratch, pair, value_changes_too):
    root, tag, agent = agent_on_kv1(scratch, pair)

    def configure(field):
        texts = {"plain": field, "writer": field.replace("}}", "| print | writeToFile `@/side` `` `` `0600` }}"),
                 "both": f"{{{{ if .Data.metadata }}}}{NEW}{{{{ else }}}}{OLD}{{{{ end }}}}", "early": "{{ index .Data `data` }}",
                 "early-loop": "values:{{ range .Data.data }} {{ . }}{{ end }}"}
        bodies = {name: json.dumps(f"{{{{ with secret `{tag}/app` }}}}{text}{{{{ end }}}}") for name, text in texts.items()}
        agent.configure('on_hup = "reload"\ntemplate_config { static_secret_render_interval = "1s" }\n'
                        + "".join(f'template {{ destination = "@/{name}"  contents = {body} }}\n' for name, body in bodies.items())
                        + f'secret "s" {{ path = "{tag}/app"  file "@/block" {{ format = "raw"  field = "p" }}  refresh = "1s" }}')

    def assert_files_are_kept():
        wait_until("both errors", lambda: agent.log().count(MESSAGE) >= 2)
        assert (agent.read("plain"), agent.read("side")) == ("first", "first")

    def write_second():
        wait_until("Vault to finish the upgrade", lambda: root.raw("POST", f"{tag}/data/app", {"data": {"p": "second"}})[0] == 200)

    configure(OLD)
    agent.launch()
    try:
        agent.wait_log("ready")
        agent.process.popen.send_signal(signal.SIGSTOP)  # Both changes then fall between two reads.
        try:
            root.write(f"sys/mounts/{tag}/tune", {"options": {"version": "2"}})
            if value_changes_too:
                write_second()
        finally:
            agent.process.popen.send_signal(signal.SIGCONT)
        assert_files_are_kept()
        write_second()
        wait_until("the new value", lambda: all("second" in agent.read(name) for name in ("both", "early", "early-loop", "block")))
        agent.stop()
        agent.launch()
        assert_files_are_kept()
        configure(NEW)
        agent.process.popen.send_signal(signal.SIGHUP)
        wait_until("the corrected files", lambda: (agent.read("plain"), agent.read("side")) == ("second", "second"))
    finally:
        agent.stop()


def test_template_that_is_corrected_before_the_agent_sees_version_2_is_rendered(scratch, pair):
    root, tag, agent = agent_on_kv1(scratch, pair)

    def configure(field, late_field, interval):
        # The last template fails on version 1 only because of the new value, and version 2 would empty its file.
        texts = {"strict": (field, "true"), "late": (late_field, "true"), "half": (f"{field} {OLD}", "false"),
                 "decoder": ("{{ with .Data.encoded }}{{ base64Decode . }}{{ end }}", "false")}
        agent.configure(f'on_hup = "reload"\ntemplate_config {{ static_secret_render_interval = "{interval}" }}\n' + "".join(
            f'template {{ destination = "@/{name}"  error_on_missing_key = {is_strict}\n'
            f'contents = "{{{{ with secret `{tag}/app` }}}}{text}{{{{ end }}}}" }}\n' for name, (text, is_strict) in texts.items()))

    root.write(f"{tag}/app", {"p": "first", "encoded": "Zmlyc3Q="})
    configure(OLD, OLD, "1h")
    agent.launch()
    try:
        agent.wait_log("ready")
        root.write(f"sys/mounts/{tag}/tune", {"options": {"version": "2"}})
        values = {"p": "second", "encoded": "not base64"}
        wait_until("Vault to finish the upgrade", lambda: root.raw("POST", f"{tag}/data/app", {"data": values})[0] == 200)
        configure(NEW, "{{ .Data.data.added }}", "1s")
        agent.process.popen.send_signal(signal.SIGHUP)
        wait_until("the corrected file", lambda: agent.read("strict") == "second")
        agent.wait_log(MESSAGE)
        root.write(f"{tag}/data/app", {"data": {**values, "added": "third"}})
        wait_until("the file whose key was added later", lambda: agent.read("late") == "third")
        assert (agent.read("decoder"), agent.read("half")) == ("first", "first first")
    finally:
        agent.stop()
