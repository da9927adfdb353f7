#!/bin/sh
# make model: checks each state of rotation.pml with Spin, then plays random histories of it through the lease rules. The first of
# them is kept as histories.txt, for the unit tests. MODEL_FAULTS=2 takes minutes and gigabytes. Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../../.."

out=build/model
model=$PWD/tests/verify/model/rotation.pml
mkdir -p $out
systemd/apt-install.sh spin gcc

echo "model: each history with up to ${MODEL_FAULTS:=1} fault"
(cd $out && rm -f ./*.trail && spin -DFAULTS="$MODEL_FAULTS" -a "$model" &&
        gcc -O2 -w -DSAFETY -DBFS -DCOLLAPSE -DNOREDUCE -DMEMLIM="${MODEL_MB:-4000}" -o pan pan.c &&
        nice ./pan -w24 >pan.log)
grep -E 'violated|Search not completed|states, stored$|elapsed time' $out/pan.log || true
if [ -e $out/rotation.pml.trail ] || ! grep -q 'errors: 0' $out/pan.log || grep -q 'not completed' $out/pan.log; then
        [ ! -e $out/rotation.pml.trail ] || (cd $out && spin -T -k rotation.pml.trail "$model" | grep '= [A-Z_]* [0-9]*$')
        echo "0 passed, 1 failed"
        exit 1
fi

# play SEED: a random history; each line ends in what is due then.
play() {
        spin -T -DPLAY -n"$1" -u300000 "$model" | grep '= [A-Z_]* [0-9]*$' | grep -v '\['
}
play 1 >tests/verify/model/histories.txt
make --no-print-directory build/release/tests/sim/test_model
seed=0
while [ $seed -lt "${MODEL_SEEDS:=20}" ]; do
        seed=$((seed + 1))
        play $seed >$out/histories.txt
        if ! MODEL_HISTORIES=$out/histories.txt build/release/tests/sim/test_model >$out/test.log 2>&1; then
                grep ERROR $out/test.log
                echo "seed $seed: the rules do something else than the model; the history is $out/histories.txt"
                echo "1 passed, 1 failed"
                exit 1
        fi
done
echo "2 passed, 0 failed"
