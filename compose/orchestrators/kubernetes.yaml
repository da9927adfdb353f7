# The notes service on Kubernetes 1.29 or later, with the agent as a native sidecar in each pod:
#
#   kubectl apply -f kubernetes.yaml
#
# First set the images' registry, Vault's address and CA (ConfigMap notes-agent), the host names that clients use
# (NOTESD_ALLOWED_HOST), and the namespaces of Vault and the database (NetworkPolicy). Set up Vault with
# compose/vault/provision.py and enable its kubernetes auth method. Then allow the certificate's name, and create a role
# for the service account:
#
#   vault patch pki_int/roles/notes allowed_domains=notes.notes.svc
#   vault write auth/kubernetes/role/notes bound_service_account_names=notes bound_service_account_namespaces=notes \
#         audience=vault token_policies=notes token_no_default_policy=true token_ttl=1h token_max_ttl=24h
apiVersion: v1
kind: Namespace
metadata:
  name: notes
  labels:
    pod-security.kubernetes.io/enforce: restricted
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: notes, namespace: notes}
automountServiceAccountToken: false
---
apiVersion: v1
kind: ConfigMap
metadata: {name: notes-agent, namespace: notes}
data:
  vault-ca.pem: |
    the CA of Vault's certificate, as PEM
  agent.hcl: |
    vault {
      address = "https://vault.vault.svc:8200"
      ca_cert = "/etc/leasekeeper/vault-ca.pem"
    }

    auto_auth {
      method "kubernetes" {
        config {
          role       = "notes"
          token_path = "/run/vault-login/token"
        }
      }
    }

    listener "unix" {
      address      = "/run/leasekeeper/agent.sock"
      socket_mode  = "0660"
      socket_group = "notes"
    }

    listener "tcp" {
      address = "0.0.0.0:8201"
      role    = "metrics_only"
    }

    secret "db" {
      path  = "database/creds/notes"
      grace = "30s"
      allow { user = "notes" }
    }

    secret "dbinfo" {
      path    = "kv/notes/dbinfo"
      refresh = "5m"
      allow { user = "notes" }
    }

    certificate "tls" {
      path        = "pki_int/sign/notes"
      common_name = "notes.notes.svc"
      ttl         = "24h"
      allow { user = "notes" }
    }

    # A restarted sidecar adopts the token and leases. When the pod is deleted, the app has exited first, and they are revoked.
    state_dir = "/run/agent-state/state"
    on_stop   = "auto"
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: notes, namespace: notes}
spec:
  replicas: 2
  selector:
    matchLabels: {app: notes}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    metadata:
      labels: {app: notes}
    spec:
      serviceAccountName: notes
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        fsGroup: 64014
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # An emptyDir is world-writable, and the agent refuses to create its socket in such a directory.
        - name: folder
          image: localhost/leasekeeper/agent:3.0.0
          command: [install, -d, -m, "0710", -g, notes, /volume/run]
          securityContext: &agent
            runAsUser: 64013
            runAsGroup: 64013
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: memory, mountPath: /volume}
        # The app starts once this sidecar's startup probe has passed, and is stopped before the sidecar.
        - name: agent
          image: localhost/leasekeeper/agent:3.0.0
          restartPolicy: Always
          securityContext: *agent
          startupProbe:
            exec: {command: [leasekeeper, health]}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: "/agent/v1/health?live", port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
          ports:
            - {name: metrics, containerPort: 8201}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: config, mountPath: /etc/leasekeeper, readOnly: true}
            - {name: memory, mountPath: /run/leasekeeper, subPath: run}
            - {name: state, mountPath: /run/agent-state}
            - {name: vault-login, mountPath: /run/vault-login, readOnly: true}
      containers:
        - name: app
          image: localhost/leasekeeper/app-mariadb:3.0.0
          args: [--listen, "http://0.0.0.0:5000", --listen, "https://0.0.0.0:5443", --consumer, app]
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Other Host names get 421, which stops DNS rebinding. Add those of your Ingress. The probes use the pod's address.
            - name: NOTESD_ALLOWED_HOST
              value: "notes notes.notes notes.notes.svc notes.notes.svc.cluster.local [$(POD_IP)]"
          # New connections keep arriving until every node has removed the pod from the Service.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          securityContext:
            runAsUser: 64014
            runAsGroup: 64014
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          # This probe does not use /readyz, because a restart cannot fix an outage of the database.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
          ports:
            - {name: http, containerPort: 5000}
            - {name: https, containerPort: 5443}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 128Mi}
          volumeMounts:
            - {name: memory, mountPath: /run/leasekeeper, subPath: run, readOnly: true}
      volumes:
        - name: config
          configMap: {name: notes-agent}
        - name: memory
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        # Only the agent mounts these two, so the app can neither read the Vault token nor log in, whichever user it runs as.
        - name: state
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        - name: vault-login
          projected:
            sources:
              - serviceAccountToken: {path: token, audience: vault, expirationSeconds: 3600}
---
apiVersion: v1
kind: Service
metadata: {name: notes, namespace: notes}
spec:
  selector: {app: notes}
  ports:
    - {name: http, port: 80, targetPort: http}
    - {name: https, port: 443, targetPort: https}
---
# A pod's containers share one network, so the app can reach Vault too, but it has no token.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: notes, namespace: notes}
spec:
  podSelector:
    matchLabels: {app: notes}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - {port: http}
        - {port: https}
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {port: metrics}
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
      ports:
        - {port: 53, protocol: UDP}
        - {port: 53, protocol: TCP}
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: vault}
      ports:
        - {port: 8200}
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: database}
      ports:
        - {port: 3306}
