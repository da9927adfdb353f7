# Recording rules for the alerts and the dashboard.
groups:
  - name: leasekeeper-recording
    rules:
      - record: leasekeeper:secret_remaining:seconds
        expr: leasekeeper_secret_expiry_timestamp_seconds - time()
      # The remaining fraction of the TTL that the agent reports, labelled with the secret's kind.
      - record: leasekeeper:secret_remaining:ratio
        expr: >
          leasekeeper:secret_remaining:seconds
          / on (instance, secret) group_left (kind) leasekeeper_secret_life_seconds

  - name: notesd-recording
    rules:
      - record: notesd:http_requests:rate5m
        expr: sum by (instance, route, code) (rate(notesd_http_requests_total[5m]))
      # Health checks and scrapes do not count towards the error ratio or the latency.
      - record: notesd:http_errors:ratio5m
        expr: >
          sum by (instance) (rate(notesd_http_requests_total{route!~"/healthz|/readyz|/metrics", code=~"5.."}[5m]))
          / (sum by (instance) (rate(notesd_http_requests_total{route!~"/healthz|/readyz|/metrics"}[5m])) > 0)
      - record: notesd:http_request_duration_seconds:p99_5m
        expr: >
          histogram_quantile(0.99, sum by (instance, le) (rate(
          notesd_http_request_duration_seconds_bucket{route!~"/healthz|/readyz|/metrics"}[5m])))
