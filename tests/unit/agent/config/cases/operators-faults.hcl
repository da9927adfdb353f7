# expect error 2: the operators block is empty; add group = "..."
operators { }
