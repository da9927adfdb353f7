#!/bin/sh
# make analyze: runs gcc's analyzer, clang-tidy and cppcheck on the sources. known.txt lists the false positives, each with a reason.
# ANALYZE="tidy cppcheck" selects tools, and ANALYZE=valgrind runs the unit tests under memcheck. Ends in "N passed, N failed".
set -eu
cd "$(dirname "$0")/../../.."

out=build/analyze
jobs=$(nproc)
mkdir -p $out

# Left out: what is about taste or about names (swappable parameters, _GNU_SOURCE, memcpy and strcpy as such, results of printf); what says the
# same of each array of pointers, of each digit and of bytes that have a length and no NUL; va_list, which clang 14 takes for unset; and dead
# stores, for it does not see what cleanup_free reads.
CHECKS='-*,clang-analyzer-*,bugprone-*,cert-*,-bugprone-easily-swappable-parameters,-bugprone-reserved-identifier,-cert-dcl37-c'
CHECKS=$CHECKS',-cert-dcl51-cpp,-clang-analyzer-security.insecureAPI.*,-cert-err33-c,-bugprone-sizeof-expression'
CHECKS=$CHECKS',-bugprone-narrowing-conversions,-bugprone-implicit-widening-of-multiplication-result,-cert-err34-c'
CHECKS=$CHECKS',-clang-analyzer-valist.*,-clang-analyzer-deadcode.DeadStores,-bugprone-not-null-terminated-result'

# Not optimized: the paths are those of the text.
run_gcc() {
        rm -rf $out/gcc
        make --no-print-directory -k -j"$jobs" BUILD=$out/gcc WERROR= binaries \
                CFLAGS='-std=gnu2x -fanalyzer -fdiagnostics-plain-output'
}

# max-nodes: a fifth of the usual is six times as fast, and gcc looks at the same paths.
# The empty configuration overrides .clang-tidy, which belongs to the lint and would turn known findings into errors.
run_tidy() {
        flags=$(pkg-config --cflags libevent libevent_pthreads libsystemd jansson openssl libcurl mysqlclient)
        # shellcheck disable=SC2016  # the inner shell expands
        find agent app common -name '*.c' | sort |
                CHECKS=$CHECKS FLAGS=$flags xargs -n 8 -P "$jobs" sh -c 'clang-tidy --quiet --config="{}" --checks="$CHECKS" "$@" -- \
                        -std=gnu2x -I. -D_GNU_SOURCE "-DLEASEKEEPER_VERSION=\"0\"" $FLAGS -Xclang -analyzer-config -Xclang max-nodes=50000' sh
}

# It knows the C library without its headers, but not what these define as loops and lists.
run_cppcheck() {
        for header in jansson.h jansson_config.h sys/queue.h sys/time.h; do
                mkdir -p "$(dirname "$out/include/$header")"
                ln -sfn "$(echo "#include <$header>" | gcc -M -x c - | tr ' ' '\n' | grep "/$header$")" "$out/include/$header"
        done
        cppcheck -q -j "$jobs" --enable=warning --std=c11 --library=posix -I. -I$out/include -D_GNU_SOURCE -D__USE_MISC -D__x86_64__ \
                '-DLEASEKEEPER_VERSION="0"' --suppress="*:$out/*" --template='{file}:{line}: {severity}: {message} [{id}]' agent app common
}

# test_old_kernel never ends under valgrind. Without close_range(), glibc's closefrom() reads /proc/self/fd again until no descriptor
# is left to close, and valgrind refuses to close its own descriptors.
run_valgrind() {
        rm -rf $out/valgrind
        mkdir -p $out/valgrind
        programs=$(find tests/unit -name 'test_*.c' ! -name test_old_kernel.c | sort | sed 's,.*/,build/release/tests/unit/,; s,\.c$,,')
        # shellcheck disable=SC2086  # a list of words
        make --no-print-directory -j"$jobs" $programs && echo "$programs" | xargs -n 1 -P "$jobs" tests/verify/analyze/valgrind.sh $out/valgrind
}

systemd/apt-install.sh gcc clang-tidy cppcheck valgrind
set --
for tool in ${ANALYZE:-gcc tidy cppcheck}; do
        began=$(date +%s)
        "run_$tool" >"$out/$tool.log" 2>&1 || echo "$out/$tool.log:1: error: the run itself failed" >>"$out/$tool.log"
        echo "  $tool took $(($(date +%s) - began)) s"
        set -- "$@" "$tool=$out/$tool.log"
done
exec "${PYTHON:-/usr/bin/python3}" -B tests/verify/analyze/findings.py tests/verify/analyze/known.txt "$@"
