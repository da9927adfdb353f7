#!/bin/bash -p
# The image's pgrep and pkill. Those of procps see only the first 15 characters of a process's name. BusyBox's, which
# HashiCorp's image has and Debian does not build, also search argv[0]. This script adds that search, and executes procps
# if the search adds nothing to its matches. With -p, bash ignores the caller's BASH_ENV, SHELLOPTS and exported functions.

set -f
IFS=$'\n'
PROCPS=/usr/bin/pgrep.distrib
SHORT_NAME_LEN=15
program=${0##*/}
arguments=("$@")

exec_procps() {
        exec -a "$program" "$PROCPS" "${arguments[@]}"
}

# Sets name to the long name of process $1, or fails if it has none. Directories and a title's further words count only if the
# pattern has a slash or a space, so that `pkill app` spares /app/bin/worker.
read_long_name() {
        IFS= read -r -d '' name 2>/dev/null <"/proc/$1/cmdline"
        [[ $pattern == *[/\ ]* && -n $name ]] && return
        name=${name%% *}
        name=${name##*/}
        ((${#name} > SHORT_NAME_LEN))
}

# Reduces selected to its newest (n) or oldest (o) process.
keep_by_age() {
        local pid stat fields best='' best_start
        for pid in "${!selected[@]}"; do
                stat=''
                IFS= read -r -d '' stat 2>/dev/null <"/proc/$pid/stat"
                IFS=' ' read -r -a fields <<<"${stat##*) }"
                [[ -n ${fields[19]} ]] || continue
                if [[ -z $best || $1 == n && ${fields[19]} -ge best_start || $1 == o && ${fields[19]} -lt best_start ]]; then
                        best=$pid best_start=${fields[19]}
                fi
        done
        [[ -n $best ]] || exit 1
        selected=([best]="${selected[best]}")
}

signal='' words=()
for word; do
        if [[ $program == pkill && -z $signal && $word == -[[:alnum:]]* ]] && kill -l "${word#-}" &>/dev/null; then
                signal=${word#-}
        else
                words+=("$word")
        fi
done
set -- "${words[@]}"

# Any other option is left to procps: -f already searches argv[0].
options=':noxP:s:u:U:' filters=() exact='' age='' show=''
if [[ $program == pkill ]]; then options+=e; else options+=al; fi
while getopts "$options" option; do
        case $option in
        [PsuU]) filters+=("-$option" "$OPTARG") ;;
        [no]) age+=$option ;;
        [ael]) show+=$option ;;
        x) exact=-x ;;
        *) exec_procps ;;
        esac
done
[[ $OPTIND -eq $# && ${#age} -le 1 ]] || exec_procps
pattern=${!#} regex=${!#}
[[ -z $exact ]] || regex="^($pattern)\$"

# A status above 1 means a bad pattern or filter, which procps is left to report.
lines=$(exec "$PROCPS" -l "${filters[@]}" ${exact:+"$exact"} -- "$pattern" 2>/dev/null)
(($? <= 1)) || exec_procps

# selected maps PIDs to names.
selected=()
for line in $lines; do
        pid=${line%% *}
        [[ $pid == "$$" ]] || selected[pid]=${line#* }
done

# A short pattern that finds a process is taken as that process's name: `pkill nginx` spares prometheus-nginx-exporter.
((${#selected[@]} == 0 || ${#pattern} > SHORT_NAME_LEN)) || exec_procps

added=''
for pid in $(exec "$PROCPS" "${filters[@]}" '' 2>/dev/null); do
        if [[ $pid != "$$" && ! -v selected[pid] ]] && read_long_name "$pid" && [[ $name =~ $regex ]]; then
                selected[pid]=$name added=yes
        fi
done
# procps would claim that a long pattern can never match.
((${#selected[@]} > 0)) || exit 1
[[ -n $added ]] || exec_procps
[[ -z $age ]] || keep_by_age "$age"

status=1
for pid in "${!selected[@]}"; do
        if [[ $program == pkill ]]; then
                kill "-${signal:-TERM}" "$pid" || continue
        fi
        case $program:$show in
        pkill:e*) echo "${selected[pid]} killed (pid $pid)" ;;
        pgrep:*a*) mapfile -d '' words 2>/dev/null <"/proc/$pid/cmdline" && echo "$pid" "${words[@]}" ;;
        pgrep:l*) echo "$pid ${selected[pid]}" ;;
        pgrep:) echo "$pid" ;;
        esac
        status=0
done
exit "$status"
