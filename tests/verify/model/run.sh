#!/bin/sh
# make model: checks each state of rotation.pml with Spin, then plays random histories of it through the lease rules. The first of
# them is kept as histories.txt, for the unit tests. MODEL_FAULTS=2 takes minutes and gigabytes. Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../../.."

out=build/model
model=$PWD/tests/verify/model/rotation.pml
mkdir -p $out
systemd/apt-install.sh spin gcc

# search OPTIMISATION DEFINITION...: succeeds if Spin has checked every state and found no error.
search() (
        cd $out
        level=$1
        shift
        rm -f ./*.trail pan.log
        spin "$@" -a "$model" &&
                gcc "$level" -w -DSAFETY -DBFS -DCOLLAPSE -DNOREDUCE -DMEMLIM="${MODEL_MB:-4000}" -o pan pan.c &&
                nice ./pan -w24 >pan.log
        grep -E 'assertion violated|Search not completed|states, stored$|elapsed time' pan.log
        grep -q 'errors: 0' pan.log && ! grep -q 'not completed' pan.log
)

# steps OPTION...: prints a history; each line ends in what is due then.
steps() {
        spin -T "$@" "$model" | grep '= [A-Z_]* [0-9]*$' | grep -v '\['
}

fail() {
        echo "$1"
        echo "0 passed, 1 failed"
        exit 1
}

for keep in 0 1; do
        faults=$((keep ? 1 : ${MODEL_FAULTS:-1})) # With KEEP, one fault already takes 2 GB.
        echo "model: each history with KEEP=$keep and up to $faults fault"
        search -O2 -DKEEP=$keep -DFAULTS=$faults || fail "$(cd $out && steps -DKEEP=$keep -DFAULTS=$faults -k rotation.pml.trail)"
done

# Each mistake is followed by a variable of the assertion that must catch it.
for mistake in REVOKES_KEPT:grace SKIPS_GRACE:grace IGNORES_LIMIT:limit FORGETS_RENEWAL:movable; do
        echo "model: the variant ${mistake%:*} must fail"
        search -O0 -DKEEP=1 -DFAULTS=0 -DBROKEN="${mistake%:*}" | grep "assertion violated.*${mistake#*:}" ||
                fail "Spin did not find the mistake"
done

steps -DPLAY -n1 -u300000 >tests/verify/model/histories.txt
make --no-print-directory build/release/tests/sim/test_model
for seed in $(seq "${MODEL_SEEDS:-20}"); do
        for keep in 0 1; do
                steps -DPLAY -DKEEP=$keep -n"$seed" -u400000 >$out/histories.txt
                MODEL_HISTORIES=$out/histories.txt build/release/tests/sim/test_model >$out/test.log 2>&1 ||
                        fail "seed $seed, KEEP=$keep: the rules differ from $out/histories.txt: $(grep ERROR $out/test.log)"
        done
done
echo "7 passed, 0 failed"
