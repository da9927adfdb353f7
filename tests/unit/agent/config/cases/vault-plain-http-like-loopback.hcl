# expect warning 2: http://127.vault.example:8200 is not https: the token and secrets cross the network unencrypted; use https
vault { address = "http://127.vault.example:8200" }
