# Runs the agent on every node of a Docker Swarm, and the app on NOTES_REPLICAS of those nodes:
#
#   docker secret create notes-role-id role-id && docker secret create notes-secret-id secret-id
#   docker config create notes-vault-ca vault-ca.pem
#   NOTES_ALLOWED_HOSTS=notes.example LEASEKEEPER_IMAGES=registry.example/leasekeeper \
#       docker stack deploy --with-registry-auth -c compose/stack.yaml notes
#
# This stack includes neither Vault nor the database. If they run in containers, attach them to the networks `vault` and `data`,
# under the names `vault` and `db`. Otherwise remove `internal` from those networks, and set the address in compose/agent/agent.hcl.
#
# For other images, set LEASEKEEPER_TAG and STATE_TAG. At an upgrade, change the former first, and the latter in a second deployment.
# Replacing both containers at once erases the state.
#
# Swarm does not support security_opt, so set "no-new-privileges": true in each node's daemon.json. There are no health checks,
# because Swarm replaces an unhealthy container, and a restart cannot fix an outage of Vault or the database.
version: "3.8"

x-hardened: &hardened
  read_only: true
  cap_drop: [ALL]
  ulimits: {core: 0}
  logging:
    driver: json-file
    options: {max-size: 10m, max-file: "3"}

services:
  agent:
    <<: *hardened
    image: ${LEASEKEEPER_IMAGES:-localhost/leasekeeper}/agent:${LEASEKEEPER_TAG:-3.0.0}
    # The agent must be in the app's group to give it the socket. Swarm has no group_add, so that is the agent's primary group.
    user: "64013:64014"
    networks: [vault]
    # The agent keeps its token in the volume "state", so the app must not mount that.
    volumes: ["run:/run/leasekeeper", "state:/run/leasekeeper.state"]
    configs:
      - {source: agent-3, target: /etc/leasekeeper/agent.hcl}
      - {source: vault-ca, target: /run/vault-ca/ca.pem}
    secrets:
      - {source: role-id, target: /run/credentials/role-id, uid: "64013", gid: "64014", mode: 0400}
      - {source: secret-id, target: /run/credentials/secret-id, uid: "64013", gid: "64014", mode: 0400}
    deploy:
      mode: global
      endpoint_mode: dnsrr
      resources: {limits: {memory: 128M}}

  # Docker empties a tmpfs volume when its last container stops. This one only keeps the agent's volumes mounted, and cannot enter them.
  state:
    <<: *hardened
    image: ${LEASEKEEPER_IMAGES:-localhost/leasekeeper}/agent:${STATE_TAG:-3.0.0}
    entrypoint: [sleep, infinity]
    user: "65534:65534"
    networks: [state]
    volumes: ["state:/state:ro", "run:/socket:ro"]
    stop_grace_period: 1s
    deploy:
      mode: global
      endpoint_mode: dnsrr
      resources: {limits: {memory: 16M}}

  app:
    <<: *hardened
    image: ${LEASEKEEPER_IMAGES:-localhost/leasekeeper}/app-mariadb:${LEASEKEEPER_TAG:-3.0.0}
    user: "64014:64014"
    command: [--listen, "http://0.0.0.0:5000", --listen, "https://0.0.0.0:5443", --consumer, app]
    # Set NOTES_ALLOWED_HOSTS to the names that clients use, separated by spaces. Other names get 421.
    environment: {NOTESD_ALLOWED_HOST: "${NOTES_ALLOWED_HOSTS:?set it to the host names that clients use}"}
    networks: [data, front]
    # The ports bypass Swarm's routing mesh, so that the app sees its clients' addresses. Point your load balancer at the nodes.
    ports:
      - {target: 5000, published: "${NOTES_PORT:-5000}", mode: host}
      - {target: 5443, published: "${NOTES_TLS_PORT:-5443}", mode: host}
    volumes: ["run:/run/leasekeeper:ro"]
    deploy:
      replicas: ${NOTES_REPLICAS:-2}
      endpoint_mode: dnsrr
      placement: {max_replicas_per_node: 1}
      resources: {limits: {memory: 128M}}

networks:
  vault: {driver: overlay, attachable: true, internal: true}
  data: {driver: overlay, attachable: true, internal: true}
  front: {driver: overlay}
  state: {driver: overlay, internal: true}

# Each node has its own tmpfs for the socket, and another for the state. Add noswap to their options if all nodes have Linux 6.4 or later.
volumes:
  run:
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=8m,mode=0710,uid=64013,gid=64014,nosuid,nodev,noexec"}
  state:
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=8m,mode=0700,uid=64013,nosuid,nodev,noexec"}

configs:
  # Swarm cannot change a config, so give this one a new name after each edit of the file.
  agent-3: {file: ./agent/agent.hcl}
  vault-ca: {external: true, name: notes-vault-ca}

secrets:
  role-id: {external: true, name: notes-role-id}
  secret-id: {external: true, name: notes-secret-id}
