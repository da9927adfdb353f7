"""Runs leasekeeperd through a link named vault, with Vault Agent's configuration."""

import json
import os
import subprocess
from typing import Any

from plain_agent import PlainAgent, daemons, servers

TEMPLATE = 'template {\n destination = "@/out"\n contents = "{{ (secret \\"database/creds/db\\").Data.username }}"\n}\n'


class CompatAgent(PlainAgent):
    def __init__(self, scratch: Any, address: str, **more: str):
        super().__init__(scratch, address, **more)
        self.address = address
        (self.dir / "vault").symlink_to(self.program)
        self.link = str(self.dir / "vault")
        self.words = ["agent"]

    def launch(self, *flags: str, env: dict[str, str] | None = None) -> "CompatAgent":
        log = self.dir / "log"
        log.write_text("")
        command = [*self.prefix, self.link, *self.words, f"-config={self.config}", *flags]
        self.process = servers.Process("vault agent", command, str(log), {**daemons.base_env(), **(env or {})})
        return self

    def command(self, *words: str, env: dict[str, str] | None = None) -> "subprocess.CompletedProcess[str]":
        """Run another vault command to its end. Both of its output streams are in stdout."""
        return subprocess.run([self.link, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                              timeout=40, cwd=self.dir, env={**daemons.base_env(), "HOME": str(self.dir), **(env or {})})

    def check(self, *flags: str, env: dict[str, str] | None = None) -> "subprocess.CompletedProcess[str]":
        return self.command(*self.words, f"-config={self.config}", "-check", *flags, env=env)

    def edit(self, old: str, new: str) -> "CompatAgent":
        text = self.config.read_text()
        if old not in text:
            raise ValueError(f"{old!r} is not in the configuration")
        self.config.write_text(text.replace(old, new.replace("@/", f"{self.dir}/")))
        return self

    def configure_as_injector(self, home: os.PathLike[str], **more: Any) -> "CompatAgent":
        """Write JSON of the injector's shape: always a sink, and role and token_path whatever the method is."""
        method = {"role_id_file_path": f"{self.dir}/role-id", "secret_id_file_path": f"{self.dir}/secret-id",
                  "remove_secret_id_file_after_reading": False, "role": "app", "token_path": "/none/token"}
        self.config.write_text(json.dumps({
            "auto_auth": {"method": {"type": "approle", "mount_path": "auth/approle", "config": method},
                          "sink": [{"type": "file", "config": {"path": f"{home}/.vault-token"}}]},
            "exit_after_auth": False, "pid_file": f"{home}/.pid", "vault": {"address": self.address},
            "template": [{"destination": f"{self.dir}/out", "contents": '{{ (secret "database/creds/db").Data.username }}'}],
            "template_config": {"exit_on_retry_failure": True}, **more}))
        return self
