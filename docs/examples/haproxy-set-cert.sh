#!/bin/sh
# haproxy-set-cert.sh FILE [NAME]: loads the certificate and key in FILE into a running HAProxy, through its runtime API.
# NAME is HAProxy's name for the certificate, as "show ssl cert" lists it; the default is FILE. See RECIPES.md.
set -eu
file=${1:?usage: haproxy-set-cert.sh FILE [NAME]}
name=${2:-$file}
socket=/run/haproxy/leasekeeper.sock
advice="; check that HAProxy is running and has this stats socket"

# send TEXT: sends the standard input to HAProxy. It prints the response if that contains TEXT, and fails otherwise.
# A missing socket is a failure too, because an HAProxy that is starting may have read the previous file.
send() {
        response=$(socat -t 10 - "UNIX-CONNECT:$socket") || {
                echo "cannot send $file to $socket$advice" >&2
                return 1
        }
        case $response in
        *"$1"*) echo "$response" ;;
        *) echo "HAProxy refused $file: ${response:-no response}" >&2; return 1 ;;
        esac
}

# HAProxy has one transaction at a time, and lists it with an asterisk. Version 2.6 would put this certificate into the
# transaction of another.
listing=$(echo "show ssl cert" | send "# filename")
advice= # HAProxy has responded.
open=$(echo "$listing" | sed -n 's/^\*//p')
if [ -n "$open" ] && [ "$open" != "$name" ]; then
        echo "cannot load $file, because HAProxy has an open transaction; end it with: abort ssl cert $open" >&2
        exit 1
fi

# The key passes only through pipes. An empty line ends the payload, so grep removes those in the file.
{ echo "set ssl cert $name <<"; grep '[^[:space:]]' "$file"; echo; } | send "for certificate $name!" >/dev/null || {
        # HAProxy drops the connection or reports a syntax error if the command does not fit in its buffer.
        size=$(wc -c <"$file")
        [ "$size" -lt 15000 ] ||
                echo "$file may be too large: its $size bytes must fit in HAProxy's tune.bufsize, which is 16384 by default" >&2
        exit 1
}

# A refused commit leaves the transaction open.
echo "commit ssl cert $name" | send "Success!" >/dev/null || {
        echo "abort ssl cert $name" | send "" >/dev/null
        exit 1
}
