# expect warning 4: "max_request_size" in listener "unix" is ignored: use limits { max_body_bytes = ... } instead
listener "unix" {
  address = "/run/leasekeeper/other.sock"
  max_request_size = 1048576
}
