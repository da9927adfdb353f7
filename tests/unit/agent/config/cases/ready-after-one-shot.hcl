# expect warning 2: ready_after is ignored: with exec or exit_after_auth, the agent waits for its secrets
ready_after = "1m"
exit_after_auth = true
