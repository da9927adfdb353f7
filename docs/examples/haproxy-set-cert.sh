#!/bin/sh
# haproxy-set-cert.sh FILE: loads the certificate and key in FILE into a running HAProxy, through its runtime API.
# FILE must be spelt as in HAProxy's configuration. See RECIPES.md.
set -eu
file=${1:?usage: haproxy-set-cert.sh FILE}
socket=/run/haproxy/leasekeeper.sock

# send TEXT: sends the standard input to HAProxy. It prints the response if that contains TEXT, and fails otherwise.
# A missing socket is a failure too, because an HAProxy that is starting may have read the previous file.
send() {
        response=$(socat -t 10 - "UNIX-CONNECT:$socket") || {
                echo "cannot send $file to $socket; check that HAProxy is running and has this stats socket" >&2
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
open=$(echo "$listing" | sed -n 's/^\*//p')
if [ -n "$open" ] && [ "$open" != "$file" ]; then
        echo "cannot load $file, because HAProxy has an open transaction; end it with: abort ssl cert $open" >&2
        exit 1
fi

# The key passes only through pipes. An empty line ends the payload, so grep removes those in the file.
{ echo "set ssl cert $file <<"; grep '[^[:space:]]' "$file"; echo; } | send "for certificate $file!" >/dev/null

# A refused commit leaves the transaction open.
echo "commit ssl cert $file" | send "Success!" >/dev/null || {
        echo "abort ssl cert $file" | send "" >/dev/null
        exit 1
}
