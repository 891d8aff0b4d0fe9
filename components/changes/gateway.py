"""The rule for reaching a running cluster through a gateway's public addresses."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, join_names
from talos_stacks.state.deployed import AppliedConfig

from .change import StackChange

_TALOS_NAMES = ("machine", "certSANs")
_API_SERVER_NAMES = ("cluster", "apiServer", "certSANs")


def check_certificates(change: StackChange) -> Iterator[Finding]:
    """Reject calls through an address that the nodes' certificates lack, because they could not deliver it."""
    platform = change.topology.platform
    if not platform.port_forward_mode:
        return
    if change.topology.remote_access.kubernetes_url:  # It takes the place of the forwards.
        return
    gateway, *floating = platform.gateway_addresses
    running = (change.state.joined & change.state.configured) - {node.name for node in change.topology.held}
    configs = [old for old, _ in change.existing_nodes if old.name in running]
    if names := [old.name for old in configs if not _has_name(old, _TALOS_NAMES, gateway)]:
        hint = (
            "first run `up` over your current route with this key, `firewall`, platform.talosApi.open set to false and"
            " no new nodes; if port forwards are that route, see docs/reference/openstack.md#change-the-floating-ips."
            " If their floating IP is lost, run that update from a server in the nodes' network"
        )
        if platform.kind == "scaleway":
            hint = "restore it, or run this update inside the private network with platform.talosApi.open set to false"
        yield Finding.at(("platform", "gateway", "address"), gateway, _describe(names), hint)
        return
    for address in floating:
        names = [old.name for old in configs if old.is_controlplane and not _has_name(old, _API_SERVER_NAMES, address)]
        if names:
            hint = "first run `up` without this change, and with the address in apiServer.certSANs"
            yield Finding.at(("platform", "floatingAddress"), address, _describe(names), hint)


def _has_name(applied: AppliedConfig, field: tuple[str, ...], address: object) -> bool:
    return str(address) in (applied.configuration.find(*field) or ())


def _describe(names: list[str]) -> str:
    return f"is not in the certificates of {join_names(names, limit=3)} yet, so calls through it would fail"
