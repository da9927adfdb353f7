#!/bin/sh
# make test-nomad: runs notes.nomad.hcl on a Nomad client with the Docker driver's default settings.
# NOMAD=DIR names a directory with the nomad program; the default is the pinned build.
# Arguments go to pytest. See tests/orchestrators/run.sh for the other settings.
PROGRAMS=${NOMAD:-} PINS="nomad=1.11.3" exec "$(dirname "$0")/../orchestrators/run.sh" nomad "$@"
