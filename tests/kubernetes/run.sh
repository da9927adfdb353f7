#!/bin/sh
# make test-kubernetes: runs kubernetes.yaml and pods of the Vault Agent Injector's shape on a one-node cluster.
# KUBERNETES=DIR names a directory with kubelet, kubectl, the kube-* servers and etcd; the default is the pinned build.
# Arguments go to pytest. See tests/orchestrators/run.sh for the other settings.
PROGRAMS=${KUBERNETES:-} PINS="kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 etcd=3.4.16" \
        exec "$(dirname "$0")/../orchestrators/run.sh" kubernetes "$@"
