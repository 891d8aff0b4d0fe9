"""Checks of the documents of Talos 1.14 about authorities, keys and who may do what."""

from collections.abc import Callable

from talos_stacks.machinery.checks.cluster import AUTHORIZERS
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import Problems, Values, needs
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.values import get

_ROLES = ("os:admin", "os:reader", "os:operator", "os:etcd:backup", "os:impersonator")
_LATER_ROLES = ("os:image:verifier", "os:meta:writer")  # from Talos 1.13 on


def check_roles(place: str, roles: list[str], problems: Problems) -> None:
    """Check roles of Talos's API."""
    known = (*_ROLES, *(_LATER_ROLES if problems.release >= (1, 13, 0) else ()))
    for role in roles:
        if role not in known:
            problems.error(f"{place}:", "is no role", value=role)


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
        problems.error("type", f"is none of {', '.join(AUTHORIZERS)}", value=kind)
    if kind == "Webhook":
        needs("webhook")(values, problems)
    elif values.get("webhook"):
        problems.warn("webhook", "is for the type Webhook only")


def api_access(values: Values, problems: Problems) -> None:
    """Check a KubeTalosAPIAccessConfig."""
    if not values.get("allowedRoles"):
        problems.warn("allowedRoles", "is empty, so that nobody has access")
    check_roles("allowedRoles", values.get("allowedRoles", ()), problems)


def discovery_identity(values: Values, problems: Problems) -> None:
    """Check a DiscoveryIdentityConfig, whose secret is of the form of WireGuard's keys."""
    needs("clusterID")(values, problems)
    if not is_wireguard_key(values.get("clusterSecret", "")):
        problems.error("clusterSecret", "is not base64 of 32 bytes")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "DiscoveryIdentityConfig": discovery_identity,
    "KubeAPIServerCAConfig": authority,
    "KubeAggregatorCAConfig": aggregator_authority,
    "KubeAuthorizerConfig": authorizer,
    "KubeServiceAccountConfig": service_account,
    "KubeTalosAPIAccessConfig": api_access,
}
