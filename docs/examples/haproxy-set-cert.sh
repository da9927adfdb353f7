#!/bin/sh
# haproxy-set-cert.sh FILE: loads the certificate and key in FILE into a running HAProxy, through its runtime API.
# FILE must be spelt as in HAProxy's configuration. See RECIPES.md.
set -eu
file=${1:?usage: haproxy-set-cert.sh FILE}
socket=/run/haproxy/leasekeeper.sock

# send TEXT: sends the standard input to HAProxy, and fails unless the response contains TEXT.
# A missing socket is a failure too, because an HAProxy that is starting may have read the previous file.
send() {
        response=$(socat -t 10 - "UNIX-CONNECT:$socket") || {
                echo "cannot send $file to $socket; check that HAProxy is running and has this stats socket" >&2
                return 1
        }
        case $response in *"$1"*) return 0 ;; esac
        echo "HAProxy refused $file: ${response:-no response}" >&2
        return 1
}

# The key passes only through pipes. An empty line ends the payload, so grep removes those in the file.
{ echo "set ssl cert $file <<"; grep '[^[:space:]]' "$file"; echo; } | send "Transaction "

# HAProxy has only one transaction at a time, so one that stayed open would block every other certificate.
echo "commit ssl cert $file" | send "Success!" || {
        echo "abort ssl cert $file" | send ""
        exit 1
}
