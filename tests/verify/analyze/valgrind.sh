#!/bin/sh
# valgrind.sh FOLDER PROGRAM: one cmocka program under memcheck. What it finds is told in one line, and stands in FOLDER/NAME.log.
set -u
log=$1/$(basename "$2").log
faults='^==[0-9]*== \(Invalid\|Mismatched\|Conditional jump\|Use of uninit\|Syscall param\|Source and dest\|Argument\|Process term\)'

# --fair-sched: a thread that waits busily would starve the others.
CMOCKA_MESSAGE_OUTPUT=stdout timeout 900 valgrind --quiet --leak-check=full --show-leak-kinds=definite --fair-sched=yes \
        --child-silent-after-fork=yes --log-file="$log" "$2" >"$log.out" 2>&1
case $? in
124) echo "$log:1: error: it did not end in 15 minutes" ;;
0) faults="$faults\|definitely lost" ;;
# A test may fail here alone: valgrind is slow and lacks some system calls. It is left in the middle then, with all that it had.
esac
if ! grep -qF '[ RUN      ]' "$log.out"; then
        echo "$log.out:1: error: $2 started no test: $(head -n 1 "$log.out")"
        exit 1
fi
! grep -q "$faults" "$log" || echo "$log:1: error: $(grep -m 1 "$faults" "$log" | sed 's/^==[0-9]*== *//')"
