#!/bin/sh
# explain-logs.sh DIR: prints why tests were skipped, and the output of what failed, from the logs that tests/run.py left in DIR.
set -eu
lists=$(dirname "$0")/../../deploy/hosts

# A skipped unit test gives no reason, but each group of expected skips begins with a comment that does.
explain_skip() {
        cat "$lists/skips-container.txt" "$lists/skips-common.txt" | {
                while IFS= read -r line; do
                        # shellcheck disable=SC2254  # The line is a pattern.
                        case $line in
                        "# "*) reason=${line#"# "} ;;
                        ?*) case $1 in $line) printf '%s\n' "$reason" && return ;; esac ;;
                        esac
                done
                printf '%s\n' "${1#*: *: }"
        }
}

# pytest's report of its failures includes the end of each daemon's log. Otherwise only the tests that passed are left out.
print_failures() {
        if grep -aqE '^=+ (ERRORS|FAILURES) =+$' "$1"; then
                sed -En '/^=+ (ERRORS|FAILURES) =+$/,$p' "$1"
        else
                grep -avE '^  (ok|skip|CC|LD) |^ +\[ +(RUN|OK) +\]' "$1"
        fi
}

reasons=$(sed -n 's/^  skip  //p' "$1"/*/*.log | while IFS= read -r skip; do explain_skip "$skip"; done | sort | uniq -c | sort -rn)
[ -z "$reasons" ] || printf '\nSkipped tests, by reason:\n%s\n' "$reasons"

for log in "$1"/*/*.log; do
        # A suite's log begins with its command. The other logs are those of daemons.
        if [ "$(head -c 2 "$log")" = '$ ' ] && grep -aqE '^(FAILED |ERROR |make.*\*\*\* )' "$log"; then
                printf '\nThe failures in %s:\n' "$log"
                print_failures "$log"
        fi
done
