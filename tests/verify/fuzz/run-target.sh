#!/bin/sh
# run-target.sh TARGET: one libFuzzer target for FUZZ_SECONDS, as run.sh set it up in DIR. Says how it went, and leaves a file in DIR/counts.
set -u

name=$1
program=$DIR/tests/verify/fuzz/$name tree=tests/verify/fuzz/corpus/$name found=$DIR/corpus/$name log=build/test-logs/$name.log
mkdir -p "$tree" "$found"
dictionary=tests/verify/fuzz/$name.dict
[ -f "$dictionary" ] || dictionary=tests/verify/fuzz/words.dict

# Twice the time and a minute is for a target that does not end by itself.
if timeout -k 5 $((FUZZ_SECONDS * 2 + 60)) "$program" -max_total_time="$FUZZ_SECONDS" -timeout=20 -rss_limit_mb=2048 -max_len=4096 \
        -print_final_stats=1 -dict="$dictionary" -artifact_prefix="$DIR/$name-" "$found" "$tree" >"$log" 2>&1; then
        touch "$DIR/counts/$name.passed"
        echo "  ok    $name: $(sed -n 's/^stat::number_of_executed_units: *//p' "$log") inputs, $(find "$found" -type f | wc -l) kept"
else
        touch "$DIR/counts/$name.failed"
        echo "  FAIL  $name: see $log; the input is $(sed -n 's/.*Test unit written to //p' "$log" | tail -n 1)"
        grep -m 3 -E 'does not hold|ERROR|runtime error|SUMMARY' "$log" | sed 's/^/        /'
        exit 0
fi

# What was named by a person (a fault once found) stays whatever it reaches; the rest has libFuzzer's names.
if [ "${FUZZ_MERGE:-}" = 1 ]; then
        rm -rf "$DIR/merged/$name"
        mkdir -p "$DIR/merged/$name"
        "$program" -set_cover_merge=1 -use_counters=0 -merge_control_file="$DIR/merged/$name.control" "$DIR/merged/$name" "$tree" "$found" >>"$log" 2>&1
        "${PYTHON:-/usr/bin/python3}" -B tests/verify/fuzz/pick.py "$DIR/merged/$name.control" "$DIR/merged/$name" 6000
        find "$tree" -type f -regextype egrep -regex '.*/[0-9a-f]{40}' -delete
        cp "$DIR/merged/$name"/* "$tree"
        echo "        $name: $(find "$tree" -type f | wc -l) inputs in the tree, $(du -bs "$tree" | cut -f 1) bytes"
fi
