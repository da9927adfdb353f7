"""An instance of leasekeeperd@.service in a deployment's machine."""

import json
from typing import Any

from box import Stand, provision


class Instance:
    """An instance with its own Vault role, set up as leasekeeperd(8) describes. Its application is the user notes."""

    def __init__(self, deployment: Any, name: str):
        self.box, self.logins = deployment.box, deployment.logins
        self.stand = Stand(deployment.stand.scratch, deployment.stand.pair, deployment.stand.log_dir).provision()
        self.unit, self.user = f"leasekeeperd@{name}", f"leasekeeper-{name}"
        self.etc, self.run = f"/etc/leasekeeper.d/{name}", f"/run/leasekeeper.d/{name}"
        self.secret_id = f"/run/credentials/{self.unit}.service/secret-id"
        self.client = f"LEASEKEEPER_SOCKET={self.run}/agent.sock leasekeeper"
        config = deployment.agent_config()
        for path in ("creds_path", "kv1_path", "sign_path"):
            config = config.replace(getattr(deployment.stand.names, path), getattr(self.stand.names, path))
        config = config.replace("/etc/leasekeeper/", f"{self.etc}/").replace("/run/leasekeeper/", f"{self.run}/")
        config = config.replace("/leasekeeperd.service/", f"/{self.unit}.service/")

        self.box.sh(f"useradd --system --user-group --groups notes --shell /usr/sbin/nologin {self.user}")
        self.box.sh(f"install -d -m 0750 -g {self.user} {self.etc}")
        self.box.sh(f"cp /etc/leasekeeper/vault-ca.pem {self.etc}/")
        self.box.put(f"{self.etc}/agent.hcl", config)
        self.box.put(f"{self.etc}/role-id", provision.role_id(self.stand.vault, self.stand.names))
        self.box.sh(f"systemd-creds encrypt --with-key=host --name=secret-id - /etc/credstore.encrypted/leasekeeper.{name}.secret-id",
                    provision.secret_id(self.stand.vault, self.stand.names))
        self.box.drop_in(f"{self.unit}.socket", "[Socket]\nSocketGroup=notes\n")

    def versions(self) -> dict[str, int]:
        return {secret["name"]: secret["version"] for secret in json.loads(self.box.sh(f"{self.client} status -json"))["secrets"]}

    def assert_serves_its_own_lease(self) -> None:
        username = self.box.sh(f"setpriv --reuid notes --regid notes --clear-groups env {self.client} get db username")
        assert {username.strip()} == self.stand.users()
