"""Stack file excerpts for single sign-on."""

from typing import Any

OIDC = {"issuer": "https://login.example.net", "clientId": "k8s", "groupsClaim": "groups", "groupsPrefix": "sso:"}
SSO: dict[str, Any] = {"apiServer__oidc": OIDC, "talosAccess": {"on-call": "os:operator", "developers": "os:reader"}}
