#!/bin/sh
# make coverage: which lines and branches the unit, simulation and integration tests reach, by folder. COVERAGE_UNIT=1 leaves out
# the integration tests; PYTEST_ARGS picks some of them. Ends in "N passed, N failed"; each limit counts as a test.
#
# clang counts, not gcc: its counters lie in a file that the process maps. So those of a daemon that is killed, gives up its rights
# or ends by _exit() are there too, and what counts as a branch is a condition of the source, not of the compiled code. What a
# parent does behind its fork() seems unreached: clang takes it for the difference of two counters, which the child shares.
set -u
cd "$(dirname "$0")/../.." || exit 1

out=build/coverage
log=build/test-logs/coverage
mkdir -p $out $log
systemd/apt-install.sh llvm || exit 1

# Without the variable, the counters of a program go nowhere.
build() {
        make --no-print-directory -j"$(nproc)" BUILD=$out OPT=-O0 HARD=-fPIE WERROR= \
                CC="clang -fprofile-instr-generate=/dev/null -fcoverage-mapping -mllvm -runtime-counter-relocation -Wno-unused-command-line-argument" "$@"
}

# stage NAME COMMAND...: runs it, shows it, adds up its last "N passed, N failed" line.
passed=0 failed=0
stage() {
        name=$1
        shift
        { "$@" 2>&1; echo $? >$log/"$name".rc; } | tee $log/"$name".log
        counts=$(sed -n 's/^\([0-9]*\) passed, \([0-9]*\) failed.*/\1 \2/p' $log/"$name".log | tail -n 1)
        # shellcheck disable=SC2086  # two numbers
        set -- ${counts:-0 1}
        passed=$((passed + $1)) failed=$((failed + $2))
        [ "$(cat $log/"$name".rc)" -eq 0 ] || [ "$2" -gt 0 ] || failed=$((failed + 1))
}

# Every user id writes there. Each program has one file, made here, as the first to make it would be its only owner.
counters=$(mktemp -d)
trap 'rm -rf "$counters"' EXIT
trap 'exit 1' INT TERM
chmod 0777 "$counters"
export LLVM_PROFILE_FILE="$counters/%m%c.profraw"

build binaries >$log/build.log 2>&1 || { tail -n 20 $log/build.log; echo "0 passed, 1 failed"; exit 1; }
(umask 0 && $out/leasekeeperd -version && $out/notesd --version && $out/leasekeeper -version) >$log/version.log
stage unit build unit
[ -n "${COVERAGE_UNIT:-}" ] || stage integration env BIN_DIR="$PWD/$out" make --no-print-directory integration

# export_as FORMAT FILE: of all that the three programs are made of. Some tests have a source compiled into them.
including=$(grep -l '^#include ".*\.c"' tests/unit/*.c | sed "s,^,-object $out/,; s/\.c\$//")
export_as() {
        # shellcheck disable=SC2086  # a list of words
        llvm-cov export -format="$1" -skip-expansions -instr-profile=$out/counters \
                $out/leasekeeperd -object $out/leasekeeper -object $out/notesd $including >"$out/$2"
}
llvm-profdata merge -sparse -o $out/counters "$counters"/*.profraw && export_as lcov lcov.info && export_as text branches.json
stage report "${PYTHON:-/usr/bin/python3}" -B tests/coverage/report.py $out

echo "$passed passed, $failed failed"
[ "$failed" -eq 0 ]
