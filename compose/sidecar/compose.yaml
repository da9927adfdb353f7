# The agent as a sidecar of an unmodified application, for your own Vault. Copy this directory, and follow
# "A sidecar for your application" in docs/DEPLOYMENT.md. Works with Compose 1.29 and 2.
services:
  agent:
    image: ${LEASEKEEPER_IMAGES:-localhost/leasekeeper}/agent:${LEASEKEEPER_TAG:-0.6.0}
    # The application's group, to which agent.hcl gives the files.
    group_add: ["1000"]
    environment:
      VAULT_ADDR: ${VAULT_ADDR:?set it in .env}
    volumes:
      - ./agent:/etc/leasekeeper:ro,z
      - secrets:/run/app
      # The state holds the token, so the application must not mount it.
      - state:/run/leasekeeper
    healthcheck: {test: [CMD, leasekeeper, health], interval: 5s, timeout: 5s, retries: 3, start_period: 60s}
    # Docker counts `docker compose kill -s HUP` as a manual stop, and then restarts the container only with both of these settings.
    restart: always
    stop_signal: SIGTERM
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]

  app:
    image: ${APP_IMAGE:?set it in .env}
    user: "1000:1000"
    environment:
      DB_USER_FILE: /run/app/db/username
      DB_PASSWORD_FILE: /run/app/db/password
    volumes:
      # /run/app/db is a link that the agent replaces, so mount its parent.
      - secrets:/run/app:ro
    depends_on:
      agent: {condition: service_healthy}
    # After a reboot, Docker ignores depends_on, so the application may exit until its files exist.
    restart: unless-stopped

# Add noswap to the options on Linux 6.4 or later, unless Docker is rootless.
volumes:
  secrets:
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=1m,mode=0755,uid=64013,nosuid,nodev,noexec"}
  state:
    driver_opts: {type: tmpfs, device: tmpfs, o: "size=8m,mode=0700,uid=64013,nosuid,nodev,noexec"}
