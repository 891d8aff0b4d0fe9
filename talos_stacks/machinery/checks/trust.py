"""Validate the Talos 1.14 documents for CAs, keys and authorization."""

from collections.abc import Callable

from talos_stacks.machinery.checks.cluster import AUTHORIZERS
from talos_stacks.machinery.checks.devices import is_wireguard_key
from talos_stacks.machinery.checks.problems import Problems, Values, require_fields
from talos_stacks.machinery.pem import blocks_problem, certificate_problem, key_problem
from talos_stacks.machinery.releases.talos_features import has_verifier_and_meta_roles
from talos_stacks.machinery.values import get

_ROLES = ("os:admin", "os:reader", "os:operator", "os:etcd:backup", "os:impersonator")
_NEWER_ROLES = ("os:image:verifier", "os:meta:writer")


def check_roles(location: str, roles: list[str], problems: Problems) -> None:
    valid = (*_ROLES, *(_NEWER_ROLES if has_verifier_and_meta_roles(problems.release) else ()))
    for role in roles:
        if role not in valid:
            problems.error(f"{location}:", "is not a Talos API role", value=role)


def check_ca(values: Values, problems: Problems) -> None:
    """Check a KubeAPIServerCAConfig or a KubeAggregatorCAConfig."""
    if (pair := values.get("issuingCA")) is not None:
        if problem := certificate_problem(pair.get("cert", "")):
            problems.error("issuingCA.cert", problem)
        if problem := key_problem(pair.get("key", ""), typed=False):
            problems.error("issuingCA.key", problem)
    for index, text in enumerate(values.get("acceptedCAs", ())):
        if problem := blocks_problem(text, "CERTIFICATE"):
            problems.error(f"acceptedCAs[{index}]", problem)


def check_aggregator_ca(values: Values, problems: Problems) -> None:
    check_ca(values, problems)
    if "issuingCA" not in values:
        problems.error("issuingCA", "is missing")


def check_service_account(values: Values, problems: Problems) -> None:
    if problem := key_problem(get(values, "issuer", "privateKey") or "", typed=False):
        problems.error("issuer.privateKey", problem)
    require_fields("issuer.issuerURL")(values, problems)


def check_authorizer(values: Values, problems: Problems) -> None:
    require_fields("name")(values, problems)
    kind = values.get("type", "")
    if kind not in AUTHORIZERS:
        problems.error("type", f"must be one of {', '.join(AUTHORIZERS)}", value=kind)
    if kind == "Webhook":
        require_fields("webhook")(values, problems)
    elif values.get("webhook"):
        problems.warn("webhook", "applies only to the Webhook type")


def check_api_access(values: Values, problems: Problems) -> None:
    if not values.get("allowedRoles"):
        problems.warn("allowedRoles", "is empty, so no access is granted")
    check_roles("allowedRoles", values.get("allowedRoles", ()), problems)


def check_discovery_identity(values: Values, problems: Problems) -> None:
    """Check a DiscoveryIdentityConfig. Its secret has the same format as a WireGuard key."""
    require_fields("clusterID")(values, problems)
    if not is_wireguard_key(values.get("clusterSecret", "")):
        problems.error("clusterSecret", "must be 32 bytes encoded in base64")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "DiscoveryIdentityConfig": check_discovery_identity,
    "KubeAPIServerCAConfig": check_ca,
    "KubeAggregatorCAConfig": check_aggregator_ca,
    "KubeAuthorizerConfig": check_authorizer,
    "KubeServiceAccountConfig": check_service_account,
    "KubeTalosAPIAccessConfig": check_api_access,
}
