---
# Replaces leaked secrets on all hosts, and waits until the connected programs have the new versions and the replaced leases are revoked.
#
#     ansible-playbook -i INVENTORY leak.yml -e leaked=db,tls
#
# It needs no Vault login, and so cannot end every leak. It ends with a list of what is left for you to do in Vault; see LEAKS.md.
# It fails if a static role still has its old password.
# A host that fails does not keep the others from rotating.
- name: Replace leaked secrets
  # Without hosts, as after a mistyped -i, Ansible would do nothing and succeed.
  hosts: "{{ 'all' if groups.all | default([]) else 'localhost' }}"
  become: true
  gather_facts: false
  roles: [leasekeeper_settings]
  vars:
    names: "{{ leaked | default('') | split(',') | map('trim') | select | list }}"
    found: "{{ explained.results | map(attribute='json.secrets', default=[]) | flatten }}"
    # After a rotate-role, the agent may have the new password before this play asks for it. `leasekeeper rotate` has the same limit.
    fresh_password_seconds: 600

  tasks:
    - name: Require an inventory
      ansible.builtin.fail: {msg: The inventory has no hosts. Check the file name after -i.}
      when: groups.all | length == 0

    # Ansible ends a value of -e at the first space, and puts the other words into _raw_params.
    - name: Require the names of the secrets
      ansible.builtin.fail:
        msg: Name the leaked secrets without spaces, for example with -e leaked=db,tls
      when: names | length == 0 or _raw_params is defined

    # The rotation reports an unknown name (404).
    - name: Look up the secrets
      ansible.builtin.uri:
        unix_socket: /run/leasekeeper/agent.sock
        url: http://localhost/agent/v1/explain/{{ item | urlencode | replace('/', '%2F') }}
        status_code: [200, 404]
        use_proxy: false
      loop: "{{ names }}"
      register: explained

    - name: Print the serial numbers before the rotation changes them
      ansible.builtin.debug:
        msg: >-
          The certificate {{ item.name }} has the serial number {{ item.serial_number }}.
          Keep that number even if this run fails, because the next run sees only the successor.
      loop: "{{ found | selectattr('serial_number', 'defined') | selectattr('serial_number', 'search', ':') }}"
      loop_control:
        label: "{{ item.name }}"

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

    - name: Look up the static roles again
      ansible.builtin.uri:
        unix_socket: /run/leasekeeper/agent.sock
        url: http://localhost/agent/v1/explain/{{ item.name | urlencode | replace('/', '%2F') }}
        use_proxy: false
      loop: "{{ found | selectattr('password_changed_at', 'defined') }}"
      loop_control:
        label: "{{ item.name }}"
      register: reread

    # Revoking by prefix is left to you, because it also drops the users of hosts and programs that this run does not reach.
    - name: List what this play has not done
      ansible.builtin.debug:
        msg: "NOT DONE for {{ item.name }}: {{ advice[kind] }}"
      vars:
        old_serial: "{{ item.serial_number | default('') | string }}"
        kind: >-
          {{ 'certificate' if ':' in old_serial else 'ssh_certificate' if old_serial
          else 'static_role' if '/static-cred' in item.path else item.kind }}
        advice:
          dynamic: >-
            a lease from before a host's reboot still works. To revoke every lease, which fails requests until you have repeated this play,
            run: {{ leasekeeper_vault_command }} lease revoke -sync -prefix {{ item.path }}
          static_role: >-
            the password was only read again. Unless you have changed it already, run this command and repeat the play:
            {{ leasekeeper_vault_command }} write -f {{ item.path | regex_replace('/static-creds?/', '/rotate-role/') }}
          static: >-
            the value was only read again. Revoke the old value with its provider. Unless you have changed it in Vault already, write all
            of its fields to new.json, run this command{{ ' without the data/ after the mount' if '/data/' in item.path else '' }},
            and repeat the play: {{ leasekeeper_vault_command }} kv put {{ item.path }} @new.json
          certificate: >-
            the replaced certificate is still valid, and so are earlier ones, whose serial numbers are in the agent's journal.
            Run the following command. If you have repeated this play, also run it with the serial number that the first run printed:
            {{ leasekeeper_vault_command }} write {{ item.path | regex_replace('(/issuer/[^/]+)?/(issue|sign)/[^/]+$', '/revoke') }}
            serial_number={{ old_serial or 'SERIAL' }}
          ssh_certificate: Vault cannot revoke an SSH certificate. Add the leaked key to RevokedKeys on your SSH servers.
      loop: "{{ found }}"
      loop_control:
        label: "{{ item.name }}"

    - name: Require a new password for each static role
      ansible.builtin.fail:
        msg: >-
          The password of {{ item.item.name }} is unchanged since {{ changed_at }}.
          Run the rotate-role command that is listed above, and repeat the play.
      vars:
        changed_at: "{{ (item.json.secrets | selectattr('name', '==', item.item.name) | first).password_changed_at }}"
      when:
        - changed_at == item.item.password_changed_at
        - (now(utc=true).replace(tzinfo=none) - changed_at | to_datetime('%Y-%m-%dT%H:%M:%SZ')).total_seconds() > fresh_password_seconds
      loop: "{{ reread.results }}"
      loop_control:
        label: "{{ item.item.name }}"
