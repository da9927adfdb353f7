# expect error 4: unexpected end of file; expected "=" or "{"
vault {}
secret
