---
# Settings for the playbooks. They are a role's defaults, so that any variable of a group or host overrides them.

# The agent's Debian package, on the machine that runs Ansible.
leasekeeper_package: leasekeeper-agent.deb

leasekeeper_vault_address: https://vault.example.org:8200
# Vault's CA, on the machine that runs Ansible. Leave it empty for a public CA.
leasekeeper_vault_ca: vault-ca.pem
# The AppRole, and the command that creates its secret IDs. With OpenBao, that is bao.
leasekeeper_role: notes
leasekeeper_vault_command: vault

# Your program's group, which must exist. Its members may connect to the agent's socket.
leasekeeper_group: myapp

# How long a change may take to reach the programs on one host.
leasekeeper_timeout: 2m
# A URL that each host then requests, such as http://127.0.0.1:8000/health. Without it, a program that starts but does not work passes.
leasekeeper_check_url: ""

# The agent refuses to reload another Vault address, namespace, login method or state_dir, because it may lose its token and leases.
# If you intend such a change, run the playbook once with: -e leasekeeper_force_restart=true
leasekeeper_force_restart: false

# How long leak.yml waits for the old versions to be out of use and revoked.
leaked_timeout: 10m
