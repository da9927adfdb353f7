# expect warning 2: http://vault.example:8200 is not https: the token and secrets cross the network unencrypted; use https
vault { address = "http://vault.example:8200" }
