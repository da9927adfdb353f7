#!/bin/bash
# The container's health check, which succeeds if notesd is ready. The image has no HTTP client, so bash opens the connection.
exec 3<>/dev/tcp/127.0.0.1/5000 || exit 1
printf 'GET /readyz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' >&3
read -r -t 3 _ code _ <&3
[ "$code" = 200 ]
