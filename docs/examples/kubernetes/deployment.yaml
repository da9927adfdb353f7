# A server from an unmodified image, with the agent as a native sidecar. See "Kubernetes" in CONTAINERS.md.
apiVersion: apps/v1
kind: Deployment
metadata: {name: myapp}
spec:
  replicas: 2
  selector:
    matchLabels: {app: myapp}
  template:
    metadata:
      labels: {app: myapp}
    spec:
      serviceAccountName: myapp
      automountServiceAccountToken: false
      securityContext:
        # The agent's group, whose members may connect to the socket.
        supplementalGroups: [64013]
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: app
          image: my-image
          # Replace DB_USER and DB_PASSWORD with the names that the image expects, and /health with its health route.
          # For a worker, replace -relay and -overlap with `-on-change, restart`, and remove the probe.
          command: [/opt/leasekeeper/leasekeeper, exec, -relay, "PORT=0.0.0.0:8000", -overlap, /health,
                    -env, DB_USER=db.username, -env, DB_PASSWORD=db.password, --]
          # `command` discards the image's own entry point and command, so repeat both here.
          args: [sh, -c, "exec gunicorn --bind 127.0.0.1:$PORT app:app"]
          readinessProbe:
            httpGet: {path: /health, port: 8000}
            periodSeconds: 5
            timeoutSeconds: 5
          # New connections keep arriving until every node has removed the pod from its Service.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          volumeMounts:
            - {name: socket, mountPath: /run/leasekeeper, readOnly: true}
            - {name: client, mountPath: /opt/leasekeeper, readOnly: true}
      initContainers:
        # The application starts once this sidecar's startup probe has passed, and is stopped before the sidecar.
        - name: agent
          image: registry.example/leasekeeper/agent:VERSION
          restartPolicy: Always
          env:
            - {name: LEASEKEEPER_CLIENT_DIR, value: /opt/leasekeeper}
            - {name: LEASEKEEPER_SOCKET, value: /run/agent/state/operator.sock}
          startupProbe:
            exec: {command: [leasekeeper, health]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/leasekeeper, readOnly: true}
            - {name: socket, mountPath: /run/shared}
            - {name: client, mountPath: /opt/leasekeeper}
            - {name: state, mountPath: /run/agent}
            - {name: vault-login, mountPath: /run/vault-login, readOnly: true}
      volumes:
        - name: config
          configMap: {name: myapp-agent}
        - name: socket
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: client
          emptyDir: {}
        # Only the agent mounts these two, so the other container can neither read the Vault token nor log in.
        - name: state
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        - name: vault-login
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: vault, expirationSeconds: 3600}
