#!/bin/sh
# make man: generates the manual pages from their Markdown sources. The results are committed, so that a build needs no converter.
# A page's opening comment has a checksum of its source and of the lines below, with which the lint notices an edit to either.
set -eu
cd "$(dirname "$0")/.."

if ! command -v lowdown >/dev/null; then
        echo "make man: lowdown is missing; install the package of that name" >&2
        exit 1
fi

# generate SOURCE PAGE VOLUME [SUMMARY]: the summary defaults to the source's title, "NAME(SECTION): SUMMARY".
generate() {
        source=$1 target=man/$2 name=${2%.*}
        summary=${4:-$(sed -n '1s/^[^:]*: //p' "$source")}

        # A terminal cannot follow links, so a link to another page becomes that page's name.
        # Two underscores in a subheading would be read as emphasis.
        # shellcheck disable=SC2016  # the backquotes are Markdown
        body=$(sed -E '
                1d
                s,\]\(develop/,](,g
                s/^## (.*)/# \U\1/
                s/^### /## /
                /^##+ /s/_/\\_/g
                /^- \*\*`/s/\\$//
                s/\[([^]]*)\]\((AGENT\.md|CLI\.md|NOTESD\.md)?#[^)]*\)/"\1"/g
                s/\[([^]]*\.md|`[^]]*\([0-9]\)`)\]\([^)]*\)/\1/g
                s/\[([^]]*)\]\(([^)#]*)[^)]*\)/\1 (\2)/g
        ' "$source" | lowdown -Tman --out-no-smarty --parse-no-metadata --parse-no-autolink)

        # Keys become tagged paragraphs, list items keep their spacing, and code is bold, because a terminal has only one typeface.
        page=$(
                printf '.TH %s %s "" "leasekeeper" "%s"\n' "$(echo "$name" | tr '[:lower:]' '[:upper:]')" "${target##*.}" "$3"
                printf '%s\n' .nh '.ad l' '.SH NAME' "$name \\- $summary"
                grep -qx '## Description' "$source" || echo '.SH DESCRIPTION'
                printf '%s\n' "$body" | sed -E '
                        /^\.if [nt] \\$/ { N; d; }
                        /^\.ft( CR)?$/d
                        /^\.IP "\\\(bu"/ { N; s/^.*(\n\\f(B\\f|[[(]CB))/.TP 2\1/; }
                        s/\\f(C|\(C[RB]|\[C[RB]\])/\\fB/g
                        s/^\.TE$/&\n.sp/
                        s/^\.EE$/&\n.nh/
                        s/\\?-/\\-/g
                '
        )
        sum=$(printf '%s\n' "$page" | cat "$source" - | sha256sum)
        {
                # A page with a table must request the tbl preprocessor in its first line, or Debian 13's lintian rejects it.
                if printf '%s\n' "$page" | grep -qx '\.TS'; then
                        printf '%s\n' "'\\\" t"
                fi
                printf '.\\" Do not edit: "make man" generates this from %s. %s\n%s\n' "$source" "${sum%% *}" "$page"
        } >"$target"
}

generate AGENT.md leasekeeperd.8 "System Administration"
generate CLI.md leasekeeper.1 "User Commands"
generate CONFIGURATION.md leasekeeperd.hcl.5 Leasekeeper "configuration of leasekeeperd"
generate NOTESD.md notesd.8 Leasekeeper
