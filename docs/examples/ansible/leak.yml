---
# Replaces leaked secrets on all hosts. It succeeds only when no program or job holds the old versions, and their leases are revoked.
#
#     ansible-playbook -i INVENTORY leak.yml -e leaked=db,tls
#
# Change a KV value or a static role's password in Vault first, and revoke a certificate yourself; see LEAKS.md.
# A host that fails does not keep the others from rotating.
- name: Replace leaked secrets
  hosts: all
  become: true
  gather_facts: false
  roles: [leasekeeper_settings]
  vars:
    names: "{{ leaked | default('') | split(',') | map('trim') | select | list }}"

  tasks:
    - name: Require the names of the secrets
      ansible.builtin.assert:
        that: names | length > 0
        fail_msg: Name the leaked secrets, for example with -e leaked=db,tls
        quiet: true

    # This is `leasekeeper rotate`, but the response distinguishes a failure from a delayed rotation (429), which the agent remembers.
    - name: Rotate the secrets
      ansible.builtin.uri:
        unix_socket: /run/leasekeeper/agent.sock
        url: http://localhost/agent/v1/rotate/{{ item | urlencode | replace('/', '%2F') }}
        method: POST
        use_proxy: false
      loop: "{{ names }}"
      register: rotation
      changed_when: rotation.status in [202, 429]
      failed_when: rotation.status != 202 and not rotation.json.waiting | default([])

    - name: Wait until the old versions are out of use and revoked
      ansible.builtin.command:
        argv: "{{ ['leasekeeper', 'wait', '-strict', '-timeout', leaked_timeout] + names }}"
      changed_when: false
