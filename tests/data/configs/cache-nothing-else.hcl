# bao agent: refuses
# leasekeeperd: refuses, there is no auto_auth block

cache { }
