module leasekeeper

go 1.23
