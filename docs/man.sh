#!/bin/sh
# make man: generates leasekeeperd.hcl.5 from CONFIGURATION.md. The result is committed, so that a build needs no converter.
# Its first line has a checksum of the source and of its other lines, with which the lint notices an edit to either.
set -eu
cd "$(dirname "$0")"

if ! command -v lowdown >/dev/null; then
        echo "make man: lowdown is missing; install the package of that name" >&2
        exit 1
fi

# A terminal cannot follow links, so a link to another page becomes that page's name.
body=$(sed -E '
        1d
        s/^## (.*)/# \U\1/
        s/^### /## /
        /^- \*\*`/s/\\$//
        s/\[([^]]*)\]\(#[^)]*\)/"\1"/g
        s/\[([^]]*\.md)\]\([^)]*\)/\1/g
        s/\[([^]]*)\]\(([^)#]*)[^)]*\)/\1 (\2)/g
' CONFIGURATION.md | lowdown -Tman --out-no-smarty --parse-no-metadata --parse-no-autolink)

# Keys become tagged paragraphs, list items keep their spacing, and code is bold, because a terminal has only one typeface.
page=$(
        printf '%s\n' '.TH LEASEKEEPERD.HCL 5 "" "leasekeeper" "Leasekeeper"' .nh '.ad l' \
                '.SH NAME' 'leasekeeperd.hcl \- configuration of leasekeeperd' '.SH DESCRIPTION'
        printf '%s\n' "$body" | sed -E '
                /^\.if [nt] \\$/ { N; d; }
                /^\.ft( CR)?$/d
                /^\.IP "\\\(bu"/ { N; s/^.*(\n\\f(B\\f|[[(]CB))/.TP 2\1/; }
                s/\\f(C|\(C[RB]|\[C[RB]\])/\\fB/g
                s/^\.EE$/&\n.nh/
                s/\\?-/\\-/g
        '
)
sum=$(printf '%s\n' "$page" | cat CONFIGURATION.md - | sha256sum)
printf '.\\" Do not edit: "make man" generates this from CONFIGURATION.md. %s\n%s\n' "${sum%% *}" "$page" >leasekeeperd.hcl.5
