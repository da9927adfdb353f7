# expect error 8: secret "b1": an on_demand secret is issued only to each leasekeeper exec; remove "file"
# expect error 9: secret "b2": an on_demand secret is issued only to each leasekeeper exec; remove "on_change"
# expect error 10: secret "b3": an on_demand secret is issued only to each leasekeeper exec; remove "required"
# expect error 11: secret "b4": an on_demand secret is issued only to each leasekeeper exec; remove "mint_burst"
# expect error 12: secret "b5": an on_demand secret is issued only to each leasekeeper exec; remove "deliver_after"
# expect error 13: unknown key "on_demand" in certificate "b6"
secret "a1" { path = "db/creds/x" on_demand = true required = false on_failure { exec = ["/bin/true"] } allow { user = 1 } }
secret "b1" { path = "db/creds/x" on_demand = true file "/run/x.json" {} allow { user = 1 } }
secret "b2" { path = "db/creds/x" on_demand = true on_change { exec = ["/bin/true"] } allow { user = 1 } }
secret "b3" { path = "db/creds/x" on_demand = true required = true allow { user = 1 } }
secret "b4" { path = "db/creds/x" on_demand = true mint_burst = 5 allow { user = 1 } }
secret "b5" { path = "db/creds/x" on_demand = true deliver_after = "5s" allow { user = 1 } }
certificate "b6" { path = "pki/sign/x" common_name = "x" on_demand = true allow { user = 1 } }
