"""Validate the Talos 1.14 documents for CAs, keys and authorization."""

from collections.abc import Callable

from talos_stacks.machinery.checks.cluster import AUTHORIZERS
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import Problems, Values, needs
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.values import get

_ROLES = ("os:admin", "os:reader", "os:operator", "os:etcd:backup", "os:impersonator")
_ROLES_SINCE_1_13 = ("os:image:verifier", "os:meta:writer")


def check_roles(location: str, roles: list[str], problems: Problems) -> None:
    """Check Talos API roles."""
    valid = (*_ROLES, *(_ROLES_SINCE_1_13 if problems.release >= (1, 13, 0) else ()))
    for role in roles:
        if role not in valid:
            problems.error(f"{location}:", "is not a Talos API role", value=role)


def authority(values: Values, problems: Problems) -> None:
    """Check a KubeAPIServerCAConfig or a KubeAggregatorCAConfig."""
    if (pair := values.get("issuingCA")) is not None:
        if problem := certificate_problem(pair.get("cert", "")):
            problems.error("issuingCA.cert", problem)
        if problem := key_problem(pair.get("key", ""), typed=False):
            problems.error("issuingCA.key", problem)
    for index, text in enumerate(values.get("acceptedCAs", ())):
        if problem := blocks_problem(text, "CERTIFICATE"):
            problems.error(f"acceptedCAs[{index}]", problem)


def aggregator_authority(values: Values, problems: Problems) -> None:
    """Check a KubeAggregatorCAConfig."""
    authority(values, problems)
    if "issuingCA" not in values:
        problems.error("issuingCA", "is missing")


def service_account(values: Values, problems: Problems) -> None:
    """Check a KubeServiceAccountConfig."""
    if problem := key_problem(get(values, "issuer", "privateKey") or "", typed=False):
        problems.error("issuer.privateKey", problem)
    needs("issuer.issuerURL")(values, problems)


def authorizer(values: Values, problems: Problems) -> None:
    """Check a KubeAuthorizerConfig."""
    needs("name")(values, problems)
    kind = values.get("type", "")
    if kind not in AUTHORIZERS:
        problems.error("type", f"must be one of {', '.join(AUTHORIZERS)}", value=kind)
    if kind == "Webhook":
        needs("webhook")(values, problems)
    elif values.get("webhook"):
        problems.warn("webhook", "applies only to the Webhook type")


def api_access(values: Values, problems: Problems) -> None:
    """Check a KubeTalosAPIAccessConfig."""
    if not values.get("allowedRoles"):
        problems.warn("allowedRoles", "is empty, so no access is granted")
    check_roles("allowedRoles", values.get("allowedRoles", ()), problems)


def discovery_identity(values: Values, problems: Problems) -> None:
    """Check a DiscoveryIdentityConfig. Its secret has the same format as a WireGuard key."""
    needs("clusterID")(values, problems)
    if not is_wireguard_key(values.get("clusterSecret", "")):
        problems.error("clusterSecret", "must be 32 bytes encoded in base64")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "DiscoveryIdentityConfig": discovery_identity,
    "KubeAPIServerCAConfig": authority,
    "KubeAggregatorCAConfig": aggregator_authority,
    "KubeAuthorizerConfig": authorizer,
    "KubeServiceAccountConfig": service_account,
    "KubeTalosAPIAccessConfig": api_access,
}
