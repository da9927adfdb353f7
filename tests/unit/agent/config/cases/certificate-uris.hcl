# expect error 9: uri_sans: "spiffe://a..example/x" is not a valid URI: its host has an empty label
# expect error 10: uri_sans: "spiffe://a.example./x" is not a valid URI: its host has an empty label
# expect error 11: uri_sans: "https://a:port/" is not a valid URI: its port is not a number
# expect error 12: uri_sans: "https://u@[::1" is not a valid URI: [ ] must enclose an IPv6 address
# expect error 13: uri_sans: "https://[a.example]/" is not a valid URI: [ ] must enclose an IPv6 address
# expect error 14: uri_sans: "https://[::1]x/" is not a valid URI: its port is not a number
# (Vault refuses to read such a certificate request: RFC 3986 3.2)
certificate "good" { path = "pki/sign/x1" uri_sans = ["spiffe://a.example/b..c", "urn:a..b", "https://u:p@a_b:80/x:y", "https://[::1]:443", "https://[::1]/", "file:///a..b", "https://a.example:/?a..b", "mailto:x@a"] allow { user = 1 } }
certificate "u1" { path = "pki/sign/x1" uri_sans = ["spiffe://a..example/x"] allow { user = 1 } }
certificate "u2" { path = "pki/issue/x2" uri_sans = ["spiffe://a.example./x"] allow { user = 1 } }
certificate "u3" { path = "pki/sign/x3" uri_sans = ["https://a:port/"] allow { user = 1 } }
certificate "u4" { path = "pki/sign/x4" uri_sans = ["https://u@[::1"] allow { user = 1 } }
certificate "u5" { path = "pki/sign/x5" uri_sans = ["https://[a.example]/"] allow { user = 1 } }
certificate "u6" { path = "pki/sign/x6" uri_sans = ["https://[::1]x/"] allow { user = 1 } }
