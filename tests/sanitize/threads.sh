#!/bin/sh
# make sanitize-threads: both daemons under the thread sanitizer, while credentials and keys are replaced under load and the database fails.
# Ends in "N passed, N failed".
set -u
cd "$(dirname "$0")/../.." || exit 1

out=$PWD/build/thread # not build/san: objects of two sanitizers do not mix
if ! make --no-print-directory -j"$(nproc)" binaries ||
        ! make --no-print-directory -j"$(nproc)" SAN=thread BUILD="$out" "$out/notesd" "$out/leasekeeperd"; then
        echo "0 passed, 1 failed"
        exit 1
fi
ln -sfn ../release/leasekeeper "$out/leasekeeper"
# It stops at the first fault, so that the test fails and keeps the log. report_thread_leaks: that of gcc 12 does not know
# pthread_clockjoin_np(), and takes what was joined by it for left behind.
export TSAN_OPTIONS="halt_on_error=1 exitcode=66 second_deadlock_stack=1 report_thread_leaks=0"
BIN_DIR=$out exec tests/integration/run.sh -n "$(($(nproc) + 1))" --dist loadgroup -k "${THREAD_TESTS:-under_load or test_database}"
