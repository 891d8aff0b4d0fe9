"""The warning about new machines that this computer may not reach."""

from ipaddress import ip_address

import pytest

from talos_stacks.lifecycle.node import direct_route
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

HOME = "192.168.1.20"


def warning(monkeypatch: pytest.MonkeyPatch, kind: str, source: str | None, **platform: object) -> str:
    """``source`` is this host's address toward the nodes. Its default route starts at HOME."""

    def source_address(destination: object) -> object:
        address = source if str(destination).startswith("10.30.") else HOME
        return address and ip_address(address)

    monkeypatch.setattr(direct_route, "source_address", source_address)
    cluster = small_cluster(kind)
    cluster["platform"] |= platform
    return str(direct_route.check_route_to_new_machines(load(cluster)) or "")


@pytest.mark.parametrize(
    ("kind", "source", "key"),
    [
        ("openstack", HOME, "platform.talosApi.open"),
        ("scaleway", HOME, "platform.talosApi.open"),
        ("proxmox", HOME, "route or VPN to the nodes' network"),
        ("bare-metal", None, "route or VPN to the nodes' network"),
    ],
)
def test_missing_route_is_reported_with_its_fix(
    kind: str, source: str | None, key: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    text = warning(monkeypatch, kind, source)
    assert text.startswith("network.nodes: 10.30.0.0/24 ") and key in text


@pytest.mark.parametrize("source", ["10.30.0.7", "100.64.0.3"], ids=["inside", "vpn"])
def test_interface_toward_the_nodes_needs_no_warning(source: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert warning(monkeypatch, "openstack", source) == ""


def test_port_forwards_need_no_route(monkeypatch: pytest.MonkeyPatch) -> None:
    assert warning(monkeypatch, "scaleway", None, talosApi={"open": "during-up"}) == ""
