# expect warning 2: "draft" is not delivered anywhere; add an allow or a file block
secret "draft" { path = "kv/draft" }
