"""Adds to FakeAws what Vault's AWS secrets engine calls: IAM users with their keys, and AssumeRole with an expiry.

A deleted key is refused from then on. Unlike STS, the IAM endpoint checks only the ID of the caller's key, not the signature.
"""

import time
import urllib.parse
from collections.abc import Mapping

from aws import Caller, FakeAws, Response, sts_error

# Policies, tags and groups are not kept, so their lists are empty.
IGNORED = ("PutUserPolicy", "TagUser", "ListGroupsForUser", "ListUserPolicies", "ListAttachedUserPolicies")


def result_of(action: str, content: str) -> Response:
    return 200, f"<{action}Response><{action}Result>{content}</{action}Result></{action}Response>"


class FakeIam(FakeAws):
    """The IAM endpoint is `url` + /iam, and the STS endpoint is `url`."""

    def __init__(self) -> None:
        self.users: set[str] = set()
        super().__init__()
        self.administrator = self.issue("vault", temporary=False)

    def respond(self, method: str, path: str, headers: Mapping[str, str], body: str) -> Response:
        form = dict(urllib.parse.parse_qsl(body))
        if path.startswith("/iam"):
            if f"Credential={self.administrator.id}/" not in headers.get("authorization", ""):
                return sts_error(403, "InvalidClientTokenId", "The security token included in the request is invalid.")
            return self._manage(form["Action"], form)
        if form.get("Action") == "AssumeRole":
            return self._assume(headers, body, form)
        return super().respond(method, path, headers, body)

    def _assume(self, headers: Mapping[str, str], body: str, form: Mapping[str, str]) -> Response:
        caller = self._verify("/", headers, body)
        if not isinstance(caller, Caller):
            return caller
        keys = self.issue(form["RoleArn"].rpartition("/")[2])
        expiry = time.strftime("%FT%TZ", time.gmtime(time.time() + int(form["DurationSeconds"])))
        return result_of("AssumeRole", f"""
            <Credentials>
              <AccessKeyId>{keys.id}</AccessKeyId><SecretAccessKey>{keys.secret}</SecretAccessKey>
              <SessionToken>{keys.token}</SessionToken><Expiration>{expiry}</Expiration>
            </Credentials>
            <AssumedRoleUser><Arn>{form["RoleArn"]}</Arn></AssumedRoleUser>""")

    def _manage(self, action: str, form: Mapping[str, str]) -> Response:
        user, result = form["UserName"], ""
        owned = [keys.id for keys in list(self.keys.values()) if keys.principal == user]
        if action == "CreateUser":
            self.users.add(user)
        elif user not in self.users:
            return sts_error(404, "NoSuchEntity", f"The user with name {user} cannot be found.")
        elif action == "CreateAccessKey":
            keys = self.issue(user, temporary=False)
            result = f"<AccessKey><AccessKeyId>{keys.id}</AccessKeyId><SecretAccessKey>{keys.secret}</SecretAccessKey></AccessKey>"
        elif action == "ListAccessKeys":
            members = "".join(f"<member><AccessKeyId>{key}</AccessKeyId></member>" for key in owned)
            result = f"<AccessKeyMetadata>{members}</AccessKeyMetadata>"
        elif action == "DeleteAccessKey":
            del self.keys[form["AccessKeyId"]]
        elif action == "DeleteUser" and not owned:
            self.users.remove(user)
        elif action not in IGNORED:
            return sts_error(400, "InvalidAction", f"Cannot {action}")
        return result_of(action, result)
