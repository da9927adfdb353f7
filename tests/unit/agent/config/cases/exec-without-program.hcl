# expect error 3: env_template requires an exec block; add exec

env_template "A" { contents = "x" }
