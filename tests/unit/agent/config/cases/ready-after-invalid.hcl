# expect error 2: "ready_after" is not a duration: soon; write "90s", "5m", seconds or "never"
ready_after = "soon"
