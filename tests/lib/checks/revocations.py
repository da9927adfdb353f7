"""Tells a revocation from an expiry, by Vault's audit log. A token or database user with a short TTL disappears in either case."""

from servers import OpenBao


def audit_hash(server: OpenBao, value: str) -> str:
    return str(server.vault().write("sys/audit-hash/file", {"input": value})["data"]["hash"])


def find_revocation(server: OpenBao, path: str, name: str) -> dict:
    """Return the entry of the first admitted request that involves this accessor or lease. Vault logs a request before it acts."""
    for entry in server.audit_entries(containing=audit_hash(server, name)):
        if entry["type"] == "request" and entry["request"]["path"] == path and not entry.get("error"):
            return entry
    raise AssertionError(f"{name} disappeared without a revocation request to {path}")


def assert_token_was_revoked(server: OpenBao, accessor: str) -> dict:
    """Call this once the token is gone. Return the audit entry of the request."""
    return find_revocation(server, "auth/token/revoke-self", accessor)


def assert_user_was_revoked(server: OpenBao, user: str) -> dict:
    """Call this once the database user is gone. Return the audit entry of the request."""
    issued = server.audit_entries(containing=audit_hash(server, user))[0]
    return find_revocation(server, "sys/leases/revoke", issued["response"]["secret"]["lease_id"])
