#!/bin/sh
# make proof: Frama-C's Eva shows that no call into agent/rules has undefined behaviour or wraps an unsigned number, whatever its
# arguments and its state are (rules.c, delivery.c). It shows the same of agent/vault for any response of bounded size (vault.c).
# An argument selects one of PROOFS. Ends in "N passed, N failed".
#
# tests/verify/lint/outside.py reads the `prove` commands, and checks that the harnesses call every function of the headers.
set -eu
cd "$(dirname "$0")/../../.."
mkdir -p build/proof

PROOFS="vault 4 3 2 1 0 session trust ended delivery window" # the slowest first

# unreached LOG SOURCE...: names the functions of these files in which Eva did not reach every statement.
unreached() {
        coverage=$1
        shift
        sed -n 's/^[a-z][^(=]*[ *]\([a-z_0-9]*\)(.*/\1/p' "$@" | while read -r function; do
                grep -q "^ *$function: .*(100.0%)" "$coverage" || echo "not every statement of $function() is reached"
        done
}

# prove NAME WHAT OPTION... SOURCE...: what Eva cannot show is an alarm. So is an unreached statement in the files of $reach_all.
prove() {
        log=build/proof/$1.log what=$2
        shift 2
        frama-c -machdep gcc_x86_64 -c11 -cpp-extra-args="-I. -Itests/verify/proof/stubs -D_GNU_SOURCE" -warn-unsigned-overflow -eva \
                -eva-alloc-builtin fresh -eva-no-alloc-returns-null -eva-msg-key=-initial-state,-final-states "$@" \
                -then -metrics -metrics-eva-cover >"$log" 2>&1 || true
        {
                grep -A 2 -E '^\[eva:alarm\]|Neither code nor specification|User Error|Frama-C aborted' "$log" || true
                # shellcheck disable=SC2086  # a list of files
                [ -z "$reach_all" ] || unreached "$log" $reach_all
        } | sed 's/^/        /' >"$log.alarms"
        if ! grep -q 'ANALYSIS SUMMARY' "$log" || [ -s "$log.alarms" ]; then
                echo "  FAIL  $what: $(grep -c 'eva:alarm' "$log") alarms; all of it is in $log"
                cat "$log.alarms"
                return 1
        fi
        echo "  ok    $what: 0 alarms;$(sed -n 's/.*statements reached.*: \([0-9]*%\) coverage.*/ \1 of the statements reached/p' "$log")"
}

reach_all=
case ${1:-} in
vault)
        # Frama-C's fnmatch.h lacks FNM_LEADING_DIR.
        prove vault agent/vault -cpp-extra-args="-DFNM_LEADING_DIR=8" -eva-ilevel 100 -eva-widening-delay 50 \
                -eva-split-return-function json_text_find:0 \
                -eva-slevel-function json_text_find:4,keep_text:8,copy_list:20,parse_list:60,add_list:20,free_list:20 \
                tests/verify/proof/vault.c tests/verify/proof/contracts.c agent/vault/*.c
        ;;
[0-4])
        prove "rules-$1" "agent/rules, $1 replaced versions" -cpp-extra-args="-DREPLACED=$1" -eva-domains octagon -eva-slevel 40 \
                -eva-auto-loop-unroll 8 -eva-slevel-function limit_failing:1000 \
                tests/verify/proof/rules.c agent/rules/bucket.c agent/rules/ended.c agent/rules/kind.c agent/rules/lease.c \
                agent/rules/life*.c agent/rules/revocation.c agent/rules/token.c agent/rules/trust.c common/backoff.c
        ;;
session)
        reach_all=agent/rules/session.c
        prove session "agent/rules, session" -main use_session -cpp-extra-args=-DREPLACED=0 -eva-domains octagon -eva-slevel 10 \
                tests/verify/proof/rules.c agent/rules/session.c agent/rules/token.c common/backoff.c
        ;;
trust)
        reach_all=agent/rules/trust.c
        prove trust "agent/rules, trust" -main use_trust -cpp-extra-args=-DREPLACED=0 -eva-domains octagon -eva-slevel 10 \
                tests/verify/proof/rules.c agent/rules/trust.c agent/rules/lease.c common/backoff.c
        ;;
ended)
        prove ended "agent/rules, ended leases" -main use_ended -cpp-extra-args=-DREPLACED=0 -eva-domains octagon -eva-slevel 200 \
                -eva-split-return-function find_in_flight:full \
                tests/verify/proof/rules.c agent/rules/ended.c agent/rules/lease.c agent/rules/token.c agent/rules/trust.c common/backoff.c
        ;;
window)
        reach_all=agent/rules/window.c
        prove window "agent/rules, window" -main use_window -cpp-extra-args=-DREPLACED=0 -eva-domains octagon -eva-slevel 100 \
                tests/verify/proof/rules.c agent/rules/window.c
        ;;
delivery)
        reach_all="agent/rules/delivery.c agent/rules/reload.c agent/rules/snapshot.c"
        # Paths are kept apart only where strings are moved or freed. Elsewhere that would cost time and show no more.
        prove delivery "agent/rules, delivery" -eva-domains octagon -eva-min-loop-unroll 4 \
                -eva-split-return-function continue_action:full,delivery_set_actions:full \
                -eva-slevel-function usec_add:2,use_new_actions:500,delivery_set_actions:500,continue_action:50 \
                tests/verify/proof/delivery.c agent/rules/delivery.c agent/rules/reload.c agent/rules/snapshot.c common/backoff.c
        ;;
"")
        systemd/apt-install.sh frama-c-base gcc
        echo "$PROOFS" | xargs -n 1 -P "$(nproc)" tests/verify/proof/run.sh | tee build/proof/summary
        passed=$(grep -c '^  ok ' build/proof/summary || true)
        failed=$(($(echo "$PROOFS" | wc -w) - passed))
        echo "$passed passed, $failed failed"
        [ "$failed" -eq 0 ]
        ;;
*)
        echo "proof: there is no proof $1; choose from: $PROOFS" >&2
        exit 2
        ;;
esac
