"""Every node has a source for its address, also after a document or an entry turns Talos's default DHCP off."""

from typing import Any

import pytest

from tests.machineconfig.queries import document, findings_of
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, OLD, raw

DUMMY = document("DummyLinkConfig", "name: dummy0")
VLAN = document("VLANConfig", "name: eth0.7\nparent: eth0\nvlanID: 7")
CUSTOM = {"network__vip": "192.168.1.120", "network__interface": "eth0", "node": {"customLinks": True}}
FIELDS = {"versions": IN_FIELDS}
VIP = "vip: {ip: 192.168.1.120}"


def interface(entry: str) -> str:
    return f"machine: {{network: {{interfaces: [{{{entry}}}]}}}}\n"


def on_default_dhcp(node: dict[str, Any] | None = None, **changes: Any) -> dict[str, Any]:
    nodes = [BARE_METAL["nodes"][0] | (node or {})]
    return {"platform": {"kind": "bare-metal"}, "nodes": nodes, "network__vip": None, **changes}


@pytest.mark.parametrize(
    ("patch", "changes"),
    [
        (DUMMY, {}),
        (VLAN, {}),
        (document("LinkConfig", "name: lo\naddresses: [{address: 169.254.53.1/32}]"), {}),
        (document("LinkConfig", "name: eth0\nmtu: 9000"), {}),
        (document("DHCPv6Config", "name: eth0"), {}),
        (document("VRFConfig", "name: red\ntable: '10'"), {}),
        (DUMMY + document("DHCPv4Config", "name: dummy0"), {}),
        (document("DHCPv4Config", "name: eth1"), {"network__interface": "eth0", "node": {"customLinks": True}}),
        ("", {"node": {"otherLinks": {"dummy0": {"dummy": True}}}}),
        (interface(f"interface: eth0, {VIP}"), CUSTOM | FIELDS),
        (interface(f"interface: eth0, {VIP}"), CUSTOM | {"versions": OLD}),
        (interface("deviceSelector: {physical: true}, mtu: 9000"), FIELDS),
        (interface("interface: eth0, dhcp: true, dhcpOptions: {ipv4: false, ipv6: true}, " + VIP), CUSTOM | FIELDS),
    ],
)
def test_node_without_a_source_for_its_address_is_rejected(tmp_path, patch, changes):
    findings = findings_of(tmp_path, patch, **on_default_dhcp(**changes))
    (error,) = (line for line in findings if line.endswith("[no-address]"))
    assert (
        error.startswith("error: ") and "default DHCP" in error and "nothing else gives the node 192.168.1.121" in error
    )


@pytest.mark.parametrize(
    ("patch", "changes"),
    [
        (interface("interface: eth0, mtu: 9000"), FIELDS),
        (VLAN + document("DHCPv4Config", "name: eth0.7"), {}),
        (document("BridgeConfig", "name: br0\nlinks: [eth0]") + document("DHCPv4Config", "name: eth0"), {}),
        ("", {"node": {"otherLinks": {"eth0": {"vlans": [{"id": 7, "dhcp": True}]}}}}),
        ("", {"node": {"otherLinks": {"eth1": {"dhcp": True}}}}),
        (DUMMY, {"platform": raw()["platform"], "nodes": [raw()["nodes"][0] | {"customLinks": True}]}),
    ],
)
def test_doubtful_source_is_a_warning(tmp_path, patch, changes):
    (warning,) = findings_of(tmp_path, patch, **on_default_dhcp(**changes))
    assert warning.startswith("warning: ") and warning.endswith("[no-address-guess]")


@pytest.mark.parametrize(
    ("patch", "changes"),
    [
        ("", {}),
        (DUMMY, {"network__interface": "eth0"}),
        (DUMMY + document("DHCPv4Config", "name: eth0"), {}),
        (interface("deviceSelector: {physical: true}, dhcp: true") + DUMMY, FIELDS),
        (DUMMY, {"images__default__extraKernelArgs": ["ip=eth0:dhcp"]}),
        (VLAN + document("DHCPv4Config", "name: eth0.7"), {"node": {"customLinks": True}}),
        (document("LinkAliasConfig", "name: net0\nselector: {match: 'true'}"), {}),
        (interface("interface: eth1, addresses: [10.7.0.1/24]"), FIELDS),
        (interface(f"interface: eth0, dhcp: true, {VIP}"), CUSTOM | FIELDS),
        ("", FIELDS | {"node": {"otherLinks": {"dummy0": {"dummy": True}}}}),
    ],
)
def test_node_with_a_source_has_no_finding(tmp_path, patch, changes):
    assert findings_of(tmp_path, patch, **on_default_dhcp(**changes)) == []
