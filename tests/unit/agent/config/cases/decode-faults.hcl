# expect error 10: file "/run/x1": format "json" does not use decode; remove it, or use format "raw"
# expect error 11: "decode" is hex; it must be "base64"
# expect error 12: directory "/run/x3": decode_fields needs decode; add decode = "base64"
# expect error 13: directory "/run/x4": decode_fields is empty
# expect error 14: unknown key "decode_fields" in file "/run/x5"
# expect error 15: directory "/run/x6": certificates are not decoded; remove decode
# expect error 16: directory "/run/x7": certificates are not decoded; remove decode
# expect error 17: credential "a": decode needs field; add field = "..."

secret "f1" { path = "kv/x" file "/run/x1" { decode = "base64" } }
secret "f2" { path = "kv/x" directory "/run/x2" { decode = "hex" decode_fields = ["a"] } }
secret "f3" { path = "kv/x" directory "/run/x3" { decode_fields = ["a"] } }
secret "f4" { path = "kv/x" directory "/run/x4" { decode = "base64" decode_fields = [] } }
secret "f5" { path = "kv/x" file "/run/x5" { format = "raw" field = "a" decode_fields = ["a"] } }
certificate "c" { path = "pki/sign/x" common_name = "x" directory "/run/x6" { decode = "base64" } }
secret "b" { path = "pki/issuers" format = "ca-bundle" directory "/run/x7" { decode = "base64" } }
credential "a" { unit = "a.service" secret = "f1" decode = "base64" }
credential "b" { unit = "a.service" secret = "f1" decode = "base64" field = "a" }
listener "credential" { address = "/run/leasekeeper/credential.sock" }
secret "good" {
  path = "kv/y"
  file "/run/y1" { format = "raw" field = "a" decode = "base64" }
  directory "/run/y2" { decode = "base64" }
  directory "/run/y3" { decode = "base64" decode_fields = ["a", "b"] }
}
