# expect error 15: alt_names: "müller.example" has non-ASCII characters; write it in Punycode: xn--...
# expect error 16: alt_names: "a b.example" is not a single name
# expect error 17: alt_names: "a..example" has an empty label
# expect error 18: alt_names: "a.example." has an empty label: a leading, trailing
# expect error 19: uri_sans: "spiffe://a/b c" is not a valid URI: it contains a character that must be percent-encoded
# expect error 20: ip_sans: "10.0.0.1:443" is not an IP address; put names in alt_names, and omit any port
# expect error 21: uri_sans: "spiffe://a/%zz" is not a valid URI: two hexadecimal digits must follow each %
# expect error 22: uri_sans: "spiffe://a/%4" is not a valid URI: two hexadecimal digits must follow each %
# expect error 23: has a label longer than 63 characters
# expect error 24: alt_names: "*.*.a" has a * that is not the entire first label
# expect error 25: alt_names: "a.example:443" has a port; remove it
# expect error 26: alt_names: "-a.example" has a label that begins or ends with a hyphen
# expect error 27: alt_names: "x@a..b" has an empty label
# (common_name is any text: whether it is a name is for the role to say)
certificate "n1" { path = "pki/sign/x1" common_name = "x" alt_names = ["xn--mller-kva.example", "müller.example"] allow { user = 1 } }
certificate "n2" { path = "pki/sign/x2" common_name = "x" alt_names = ["a b.example"] allow { user = 1 } }
certificate "n3" { path = "pki/issue/x3" common_name = "x" alt_names = ["a..example"] allow { user = 1 } }
certificate "n4" { path = "pki/sign/x4" common_name = "x" alt_names = ["*.a.example", "a.example."] allow { user = 1 } }
certificate "n5" { path = "pki/sign/x5" common_name = "x" uri_sans = ["spiffe://a/b%20c", "spiffe://a/b c"] allow { user = 1 } }
certificate "n6" { path = "pki/sign/x6" common_name = "x" ip_sans = ["10.0.0.1:443"] allow { user = 1 } }
certificate "n7" { path = "pki/sign/x7" common_name = "Dr. Anna Müller" uri_sans = ["spiffe://a/%zz"] allow { user = 1 } }
certificate "n8" { path = "pki/sign/x8" common_name = "x" uri_sans = ["spiffe://a/%4"] allow { user = 1 } }
certificate "n9" { path = "pki/sign/x9" common_name = "x" alt_names = ["aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa.example"] allow { user = 1 } }
certificate "n10" { path = "pki/sign/x10" common_name = "x" alt_names = ["*.*.a"] allow { user = 1 } }
certificate "n11" { path = "pki/sign/x11" common_name = "x" alt_names = ["a.example:443"] allow { user = 1 } }
certificate "n12" { path = "pki/sign/x12" common_name = "x" alt_names = ["-a.example"] allow { user = 1 } }
certificate "n13" { path = "pki/sign/x13" common_name = "x" alt_names = ["x@a..b"] allow { user = 1 } }
