#!/bin/sh
# run.sh COMMAND...: reports, by directory, which lines and branches the unit tests and the command reach. COVERAGE_UNIT=1 leaves
# out the command. Each limit counts as a test.
#
# clang counts, not gcc: its counters lie in a file that the process maps. So those of a daemon that is killed, gives up its rights
# or ends by _exit() are there too, and what counts as a branch is a condition of the source, not of the compiled code. What a
# parent does behind its fork() seems unreached: clang takes it for the difference of two counters, which the child shares.
set -u
cd "$(dirname "$0")/../../.." || exit 1

out=build/coverage
log=build/test-logs/coverage
mkdir -p $out $log
systemd/apt-install.sh llvm || exit 1

# Without the variable, the counters of a program go nowhere.
build() {
        make --no-print-directory -j"$(nproc)" BUILD=$out OPT=-O0 HARD=-fPIE WERROR= \
                CC="clang -fprofile-instr-generate=/dev/null -fcoverage-mapping -mllvm -runtime-counter-relocation -Wno-unused-command-line-argument" "$@"
}

# Every user id writes there. Each program has one file, made here, as the first to make it would be its only owner.
counters=$(mktemp -d)
trap 'rm -rf "$counters"' EXIT
trap 'exit 1' INT TERM
chmod 0777 "$counters"
export LLVM_PROFILE_FILE="$counters/%m%c.profraw"

build binaries >$log/build.log 2>&1 || { tail -n 20 $log/build.log; exit 1; }
(umask 0 && $out/leasekeeperd -version && $out/notesd --version && $out/leasekeeper -version) >$log/version.log
status=0
build unit || status=1
[ -n "${COVERAGE_UNIT:-}" ] || BIN_DIR="$PWD/$out" "$@" || status=1

# export_as FORMAT FILE: of all that the three programs are made of. Some tests have a source compiled into them.
including=$(grep -rl '^#include ".*\.c"' tests/unit | sed "s,.*/,-object $out/tests/unit/,; s/\.c\$//")
export_as() {
        # shellcheck disable=SC2086  # a list of words
        llvm-cov export -format="$1" -skip-expansions -instr-profile=$out/counters \
                $out/leasekeeperd -object $out/leasekeeper -object $out/notesd $including >"$out/$2"
}
llvm-profdata merge -sparse -o $out/counters "$counters"/*.profraw && export_as lcov lcov.info && export_as text branches.json
"${PYTHON:-/usr/bin/python3}" -B tests/verify/coverage/report.py $out || status=1
exit $status
