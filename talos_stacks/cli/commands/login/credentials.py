"""Find the Talos roles that a Kubernetes user may have, and read the credentials of one."""

import base64
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from typing import Any

from talos_stacks.cli.commands.login.kubectl import ACCESS_HINT, Kubectl, RequestDeniedError
from talos_stacks.core.errors import CliError
from talos_stacks.findings import join_names
from talos_stacks.machinery import ConfigError
from talos_stacks.machinery.clients import certificate_expiry
from talos_stacks.machinery.yaml.load import load
from talos_stacks.topology.talos_access import CONFIG_MAP, NAMESPACE, TALOS_ROLES, account_name

_OBJECTS = f"/api/v1/namespaces/{NAMESPACE}"
_STATUS_HINT = f"an administrator can see why with `kubectl describe serviceaccounts.talos.dev -n {NAMESPACE}`"


@dataclass(frozen=True)
class IssuedCredentials:
    """One role's credentials for a cluster. ``identity`` has the keys ca, crt and key of a talosconfig context."""

    cluster: str
    role: str
    endpoints: list[str]
    nodes: list[str]
    identity: Mapping[str, str] = field(repr=False)
    expires_at: datetime


def fetch_credentials(kubectl: Kubectl, wanted: str | None) -> IssuedCredentials:
    """Return the credentials of the wanted role, or else of the highest one allowed. Raises CliError.

    Only that role's Secret is requested, so the audit log shows exactly what the user got.
    """
    readable = _readable_roles(kubectl)
    if not readable:
        raise _no_role_error(kubectl, "a Talos role")
    cluster = _read_config_map(kubectl)
    offered = cluster["roles"].split()
    if wanted and wanted not in offered:
        raise CliError(f"talosAccess of {cluster['name']} gives {wanted} to no group; it has {join_names(offered)}")
    allowed = [role for role in readable if role in offered]
    if not allowed or (wanted and wanted not in allowed):
        raise _no_role_error(kubectl, wanted or "a Talos role", allowed)
    role = wanted or allowed[0]
    identity, expires_at = _read_secret(kubectl, role)
    endpoints, nodes = cluster["endpoints"].split(), cluster["nodes"].split()
    return IssuedCredentials(cluster["name"], role, endpoints, nodes, identity, expires_at)


def _readable_roles(kubectl: Kubectl) -> list[str]:
    """Return the roles whose Secrets RBAC lets the user read, from the highest to the lowest."""
    try:
        review = _review(kubectl, "authorization.k8s.io/v1", "SelfSubjectRulesReview", spec={"namespace": NAMESPACE})
    except RequestDeniedError as error:
        if error.is_not_found:
            raise CliError(f"cannot reach the Kubernetes API: {kubectl.server} is another server") from None
        # Kubernetes allows the review for every authenticated user.
        raise CliError(f"not signed in: {kubectl.server} treats the context {kubectl.context} as anonymous") from None
    rules = review.get("resourceRules") or ()
    return [role for role in TALOS_ROLES if any(_allows(rule, account_name(role)) for rule in rules)]


def _allows(rule: Mapping[str, Any], secret: str) -> bool:
    request = {"verbs": "get", "apiGroups": "", "resources": "secrets"}
    matches = all({value, "*"}.intersection(rule.get(key) or ()) for key, value in request.items())
    return matches and secret in (rule.get("resourceNames") or (secret,))


def _no_role_error(kubectl: Kubectl, role: str, allowed: list[str] | None = None) -> CliError:
    """Name the user and the groups as Kubernetes sees them, which shows a missing claim or a wrong prefix."""
    try:
        user = _review(kubectl, "authentication.k8s.io/v1", "SelfSubjectReview").get("userInfo") or {}
    except RequestDeniedError:
        user = {}
    groups = ", ".join(group for group in user.get("groups") or () if group != "system:authenticated")
    hint = (
        f"you may have {join_names(allowed, conjunction='or')}"
        if allowed
        else "ask for a group in the stack key talosAccess; a new group takes effect when you next get a token"
    )
    name = user.get("username") or f"the user of the context {kubectl.context}"
    return CliError(f"{name} is in no group that has {role} (groups: {groups or 'none'}); {hint}")


def _review(kubectl: Kubectl, api_version: str, kind: str, **fields: object) -> Mapping[str, Any]:
    body = {"apiVersion": api_version, "kind": kind, **fields}
    return kubectl.post(f"/apis/{api_version}/{kind.lower()}s", body).get("status") or {}


def _read_config_map(kubectl: Kubectl) -> Mapping[str, str]:
    try:
        data = kubectl.get(f"{_OBJECTS}/configmaps/{CONFIG_MAP}").get("data") or {}
    except RequestDeniedError as error:
        if not error.is_not_found:
            raise _no_role_error(kubectl, "a Talos role") from None
        data = {}
    if not all(data.get(key) for key in ("name", "endpoints", "nodes", "roles")):
        raise CliError(
            f"the cluster of the context {kubectl.context} has no single sign-on for Talos; choose another context,"
            " or set the stack key talosAccess and run `talos-stacks up`"
        )
    return data


def _read_secret(kubectl: Kubectl, role: str) -> tuple[dict[str, str], datetime]:
    """Return the identity in a role's Secret, and when it expires. An error never quotes the Secret."""
    name = account_name(role)
    try:
        secret = kubectl.get(f"{_OBJECTS}/secrets/{name}")
    except RequestDeniedError as error:
        if not error.is_not_found:
            raise _no_role_error(kubectl, role) from None
        raise CliError(f"Talos has not issued the credentials of {role}; {_STATUS_HINT}") from None
    try:
        config = load(base64.b64decode(secret["data"]["config"]).decode())[0]
        identity = {key: str(config["contexts"][config["context"]][key]) for key in ("ca", "crt", "key")}
        expires_at = certificate_expiry(base64.b64decode(identity["crt"]).decode())
    except (ConfigError, LookupError, TypeError, ValueError):
        raise CliError(f"the Secret {NAMESPACE}/{name} has no valid talosconfig; {_STATUS_HINT}") from None
    if expires_at <= datetime.now(UTC):
        raise CliError(
            f"the credentials of {role} expired on {expires_at:%Y-%m-%d %H:%M} UTC, and Talos has not renewed them;"
            f" {_STATUS_HINT}; {ACCESS_HINT}"
        )
    return identity, expires_at
