# expect error 9: an empty allow block would let everybody in; name a user, a group or a unit
# expect error 11: "allow" is true or false; it must be a block: allow { ... }
# expect error 12: 4294967295 is not a valid user ID; use a number from 0 to 4294967294
# expect error 14: "notesd" is not the name of a unit that runs processes; write the full name, like notesd.service
# expect error 15: "notesd@*.service" is not the name of a unit that runs processes
# expect error 16: "system.slice" is not the name of a unit that runs processes
# expect error 17: "unit" is a number; it must be a string in quotes
# expect error 18: ".service" is not the name of a unit
secret "a" { path = "kv/a" allow { } }
secret "b" { path = "kv/b" allow { user = 1 unit = "notesd.service" } allow { unit = "notesd@1.service" } allow { unit = "a\\x2db.scope" } }
secret "c" { path = "kv/c" allow = true allow { user = 1 } }
secret "d" { path = "kv/d" allow { user = 4294967295 } }
secret "e" { path = "kv/e"
  allow { unit = "notesd" }
  allow { unit = "notesd@*.service" }
  allow { unit = "system.slice" }
  allow { unit = 1 }
  allow { unit = ".service" }
}
