module leasekeeper

go 1.27.0
