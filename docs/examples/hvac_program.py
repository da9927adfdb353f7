"""Reads database credentials and issues a certificate. VAULT_ADDR may name Vault, or the agent's proxy with no token."""

import hvac

client = hvac.Client()
credentials = client.secrets.database.generate_credentials("app")
certificate = client.secrets.pki.generate_certificate("app", common_name="app.localhost")

print("database user:", credentials["data"]["username"])
print("certificate:", certificate["data"]["serial_number"])
