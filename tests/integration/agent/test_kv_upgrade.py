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


@pytest.mark.parametrize("value_changes_too", [False, True])
def test_templates_keep_their_files_until_they_are_corrected(scratch, pair, value_changes_too):
    root, tag = pair.bao.vault(), f"kv{uuid.uuid4().hex[:8]}"
    root.write(f"sys/mounts/{tag}", {"type": "kv"})
    root.write(f"sys/auth/{tag}", {"type": "approle"})
    root.write(f"sys/policies/acl/{tag}", {"policy": f'path "{tag}/*" {{ capabilities = ["read"] }}'})
    root.write(f"auth/{tag}/role/r", {"token_policies": tag, "role_id": tag})
    root.write(f"{tag}/app", {"p": "first"})
    login = approle(lambda: tag, lambda: root.write(f"auth/{tag}/role/r/secret-id", {})["data"]["secret_id"],
                    keys=f'mount_path = "auth/{tag}"')
    agent = Agent(scratch, pair.bao.address, pair.bao.ca_file, login=login)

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
