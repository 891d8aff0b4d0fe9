"""Secrets, outputs and resource queries for mocked Scaleway stacks."""

from collections.abc import Mapping
from typing import Any


def outputs(kind: str, name: str) -> Mapping[str, Any]:
    """Return the outputs that Scaleway computes."""
    endpoint = {"pnId": "network-id", "ip": "172.16.20.253", "port": 5432}
    computed: dict[str, Mapping[str, Any]] = {
        "Instance": {"privateNetwork": endpoint},
        "PrivateNetwork": {"ipv4Subnet": {"subnet": "172.16.20.0/24"}},
        "Namespace": {"endpoint": "rg.fr-par.scw.cloud/staging"},
        "Password": {"value": "a-password"},
        "Bucket": {"name": f"{name}-bucket"},
    }
    return computed.get(kind, {})


SECRETS = {
    "scalewayAccessKey": "SCWXXXXXXXXXXXXXXXXX",
    "scalewaySecretKey": "not-to-be-shown",
    "scalewayClusterAccessKey": "SCWYYYYYYYYYYYYYYYYY",
    "scalewayClusterSecretKey": "not-to-be-shown-either",
}
Resources = Mapping[tuple[str, str], Mapping[str, Any]]


def of_kind(resources: Resources, kind: str) -> dict[str, Mapping[str, Any]]:
    return {name: inputs for (resource_kind, name), inputs in resources.items() if resource_kind == kind}
