# expect error 3: exec requires an env_template block; add env_template "NAME"

exec { command = ["/path/to/child"] }
