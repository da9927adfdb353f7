# expect error 2: no unit can load credential "a"; add listener "credential"
credential "a" { unit = "notesd.service" secret = "x" }
secret "x" { path = "kv/x" allow { user = 1 } }
