# expect error 5: secret "fraction": mint_burst must be an integer from 1 to 100
# expect error 6: secret "negative": mint_burst must be an integer from 1 to 100
# expect error 7: secret "list": mint_burst must be an integer from 1 to 100
# expect error 8: certificate "zero": mint_burst must be an integer from 1 to 100
secret "fraction" { path = "kv/x" allow { user = 1 } mint_burst = 5.0 }
secret "negative" { path = "kv/x" allow { user = 1 } mint_burst = -1 }
secret "list" { path = "kv/x" allow { user = 1 } mint_burst = [5] }
certificate "zero" { path = "pki/issue/x" common_name = "a.test" allow { user = 1 } mint_burst = 0 }
secret "most" { path = "kv/x" allow { user = 1 } mint_burst = "100" }
