#!/bin/sh
# The container's health check. It succeeds if OpenBao responds, and is unsealed or not yet initialised.
# The bao program is too heavy to start every few seconds.
set -eu
printf 'GET /v1/sys/health?uninitcode=200&standbyok=true HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' |
        openssl s_client -quiet -connect 127.0.0.1:8200 -servername localhost -CAfile /run/vault-ca/ca.pem -verify_return_error \
                2>/dev/null | head -n 1 | grep -q '^HTTP/1.1 200 '
