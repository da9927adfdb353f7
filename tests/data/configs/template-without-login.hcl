# bao agent: refuses
# leasekeeperd: refuses, there is no auto_auth block

vault { address = "http://127.0.0.1:8200" }
template { source = "/etc/app/db.ctmpl"  destination = "/run/app/db.env" }
