#!/bin/sh
# gVisor as a runtime for Docker, with access to the agent's socket on the host.
exec runsc --host-uds=open --network=none "$@"
