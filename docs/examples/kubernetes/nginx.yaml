# nginx with a certificate from the agent, which reloads it with SIGHUP. See "Kubernetes" in CONTAINERS.md.
apiVersion: v1
kind: ConfigMap
metadata: {name: nginx}
data:
  nginx.conf: |
    daemon off;
    pid /run/nginx/nginx.pid;
    error_log stderr;
    events {}
    http {
      access_log off;
      # nginx does not run as root, so it cannot write to its usual directories.
      client_body_temp_path /tmp/body;
      proxy_temp_path       /tmp/proxy;
      fastcgi_temp_path     /tmp/fastcgi;
      uwsgi_temp_path       /tmp/uwsgi;
      scgi_temp_path        /tmp/scgi;
      server {
        listen 8443 ssl;
        ssl_certificate     /run/tls/nginx.pem;
        ssl_certificate_key /run/tls/nginx.pem;
        return 200 "Hello\n";
      }
    }
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: nginx}
spec:
  selector:
    matchLabels: {app: nginx}
  template:
    metadata:
      labels: {app: nginx}
    spec:
      serviceAccountName: nginx
      automountServiceAccountToken: false
      # A signal needs one PID namespace and one user. The containers' groups must differ, because a process with the same user and
      # group can read the other container's files, including the Vault token, through /proc/PID/root.
      shareProcessNamespace: true
      securityContext:
        runAsUser: 101
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: nginx
          image: my-nginx-image
          command: [nginx, -e, stderr, -c, /etc/site/nginx.conf]
          securityContext:
            runAsGroup: 101
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          readinessProbe:
            tcpSocket: {port: 8443}
            periodSeconds: 5
          volumeMounts:
            - {name: site, mountPath: /etc/site, readOnly: true}
            - {name: tls, mountPath: /run/tls, readOnly: true}
            - {name: pid, mountPath: /run/nginx}
      initContainers:
        # nginx starts once this sidecar's startup probe has passed, and so finds its certificate.
        - name: agent
          image: registry.example/leasekeeper/agent:VERSION
          restartPolicy: Always
          env:
            - {name: LEASEKEEPER_SOCKET, value: /run/agent/state/operator.sock}
          startupProbe:
            exec: {command: [leasekeeper, health]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          securityContext:
            runAsGroup: 64013
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/leasekeeper, readOnly: true}
            - {name: tls, mountPath: /run/tls}
            - {name: pid, mountPath: /run/nginx, readOnly: true}
            - {name: state, mountPath: /run/agent}
            - {name: vault-login, mountPath: /run/vault-login, readOnly: true}
      volumes:
        - name: site
          configMap: {name: nginx}
        - name: config
          configMap: {name: nginx-agent}
        - name: tls
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        - name: pid
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        # Only the agent mounts these two, so the other container can neither read the Vault token nor log in.
        - name: state
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        - name: vault-login
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: vault, expirationSeconds: 3600}
