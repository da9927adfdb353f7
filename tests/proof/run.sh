#!/bin/sh
# make proof: Frama-C's Eva shows that no call into agent/rules reads, writes, converts or computes what it must not, whatever its arguments
# and its state are (rules.c); also that no unsigned number wraps. The same of agent/vault for any answer of bounded size (vault.c).
# Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../.."

# prove NAME WHAT OPTION... SOURCE...: what Eva cannot show is an alarm.
prove() {
        log=build/proof/$1.log what=$2
        shift 2
        frama-c -machdep gcc_x86_64 -c11 -cpp-extra-args="-I. -Itests/proof/stubs -D_GNU_SOURCE" -warn-unsigned-overflow -eva \
                -eva-alloc-builtin fresh -eva-no-alloc-returns-null -eva-msg-key=-initial-state,-final-states "$@" >"$log" 2>&1 || true
        grep -A 2 -E '^\[eva:alarm\]|Neither code nor specification|User Error|aborted' "$log" | sed 's/^/        /' >"$log.alarms" || true
        if ! grep -q 'ANALYSIS SUMMARY' "$log" || [ -s "$log.alarms" ]; then
                echo "  FAIL  $what: $(grep -c 'eva:alarm' "$log") alarms; all of it is in $log"
                cat "$log.alarms"
                return 1
        fi
        echo "  ok    $what: 0 alarms;$(sed -n 's/.*statements reached.*: \([0-9]*%\) coverage.*/ \1 of the statements reached/p' "$log")"
}

case ${1:-} in
vault)
        prove vault agent/vault -eva-ilevel 100 -eva-widening-delay 50 -eva-split-return-function json_text_find:0 \
                -eva-slevel-function json_text_find:4,keep_text:8,copy_list:20,parse_list:60,add_list:20,free_list:20 \
                tests/proof/vault.c tests/proof/contracts.c agent/vault/*.c
        exit
        ;;
[0-4])
        prove "rules-$1" "agent/rules, $1 replaced versions" -cpp-extra-args="-DREPLACED=$1" -eva-domains octagon -eva-slevel 40 \
                -eva-auto-loop-unroll 8 -eva-split-return-function least_needed:0:1:2:3 \
                tests/proof/rules.c agent/rules/*.c common/backoff.c
        exit
        ;;
esac
tests/tools/install.sh frama-c-base gcc
mkdir -p build/proof
# calls_all PROOF PREFIXES HEADER...: a call that is added to these headers must be added to the proof.
calls_all() {
        proof=$1 prefixes=$2
        shift 2
        missing=$(grep -ohE "\\b($prefixes)_[a-z_]+\\(" "$@" | sort -u | while read -r call; do grep -qF "$call" "$proof" || echo "$call)"; done)
        [ -n "$missing" ] || return 0
        echo "$proof never calls: $missing"
        echo "0 passed, 1 failed"
        exit 1
}
calls_all tests/proof/rules.c 'bucket|life|token' agent/rules/bucket.h agent/rules/life.h agent/rules/token.h
calls_all tests/proof/vault.c 'vault|spec' agent/vault/vault_api.h agent/vault/spec.h
echo vault 0 1 2 3 4 | xargs -n 1 -P "$(nproc)" tests/proof/run.sh | tee build/proof/summary
passed=$(grep -c '^  ok ' build/proof/summary || true)
echo "$passed passed, $((6 - passed)) failed"
[ "$passed" -eq 6 ]
