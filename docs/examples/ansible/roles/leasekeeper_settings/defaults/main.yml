---
# Settings for the playbooks. They are a role's defaults, so that any variable of a group or host overrides them.

# The agent's Debian package, on the machine that runs Ansible.
leasekeeper_package: leasekeeper-agent.deb

leasekeeper_vault_address: https://vault.example.org:8200
# Vault's CA, on the machine that runs Ansible. Leave it empty for a public CA.
leasekeeper_vault_ca: vault-ca.pem
# The AppRole, and the command that creates its secret IDs. With OpenBao, that is bao. The play stops at a host that has another role.
leasekeeper_role: notes
leasekeeper_vault_command: vault

# Your program's group, which must exist. The agent joins it, so that it can give files to it.
leasekeeper_group: myapp
# The group whose members may connect to the agent's socket. Before you change it, add every program's user to the new group, and
# restart the program.
leasekeeper_socket_group: "{{ leasekeeper_group }}"

# How long a change may take to reach the programs on one host.
leasekeeper_timeout: 2m
# A URL that each host then requests, such as http://127.0.0.1:8000/health. Without it, a program that starts but does not work passes.
# On a new host, the play also passes if nothing listens there yet.
leasekeeper_check_url: ""

# The agent refuses to reload another Vault address, namespace, login method or state_dir, because it may lose its token and leases.
# The play also refuses another group for the socket. If you intend such a change, run the playbook once with: -e leasekeeper_force_restart=true
leasekeeper_force_restart: false

# How long leak.yml waits for the old versions to be out of use and revoked.
leaked_timeout: 10m
