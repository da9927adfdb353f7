# A one-off job from an unmodified image, with the agent as a native sidecar. See "Kubernetes" in CONTAINERS.md.
apiVersion: batch/v1
kind: Job
metadata: {generateName: myapp-job-}
spec:
  # Kubernetes would otherwise repeat a job that has failed halfway.
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: myapp
      automountServiceAccountToken: false
      securityContext:
        # The agent's group, whose members may connect to the socket.
        supplementalGroups: [64013]
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: app
          image: my-image
          # With -keep, the job finishes with the database user that it started with, even after a rotation.
          command: [/opt/leasekeeper/leasekeeper, exec, -keep, -env, DB_USER=db.username, -env, DB_PASSWORD=db.password, --]
          args: [python3, migrate.py]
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
