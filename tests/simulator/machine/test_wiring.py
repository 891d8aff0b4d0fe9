"""Which changes of a working network configuration lose a machine."""

import pytest

from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.wiring import Wiring

METAL = Hardware.read({"uuid": "a", "name": "a", "address": "10.0.0.11"})
BLOCK = {"kind": "NetworkDefaultActionConfig", "ingress": "block"}
DUMMY = {"kind": "DummyLinkConfig", "name": "dummy0"}


def field(vlan=0, gateway="10.0.0.1", **others):
    link = {"addresses": ["10.0.0.11/24"], "routes": [{"gateway": gateway}] if gateway else [], **others}
    interface = {"vlans": [{"vlanId": vlan, **link}]} if vlan else link
    return {"machine": {"network": {"interfaces": [{"interface": "eth0", **interface}]}}}


def document(vlan=0, gateway="10.0.0.1", **others):
    kind = {"kind": "VLANConfig", "name": "v", "parent": "eth0", "vlanID": vlan} if vlan else {"kind": "LinkConfig"}
    return {
        "name": "eth0",
        **kind,
        "addresses": [{"address": "10.0.0.11/24"}],
        "routes": [{"gateway": gateway}],
        **others,
    }


def admit(*subnets):
    ingress = [{"subnet": subnet} for subnet in subnets]
    return {"kind": "NetworkRuleConfig", "portSelector": {"ports": [50000], "protocol": "tcp"}, "ingress": ingress}


def wiring(documents):
    return Wiring(METAL, Settings(tuple(documents)))


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [
        ([field(20)], [document(20)], ""),
        ([field(20)], [field(21)], "its address is in VLAN 21, but its network is in VLAN 20"),
        ([document(20)], [document()], "its address is untagged, but its network is in VLAN 20"),
        ([field()], [document(gateway="10.0.0.2")], "no router answers for its route via 10.0.0.2"),
        ([field()], [field(gateway="")], "it has no route to the operator"),
        ([field(gateway="")], [field()], ""),
        ([field()], [field(routes=[{"gateway": "10.0.0.1"}, {"network": "10.9.0.0/16", "gateway": "10.0.0.2"}])], ""),
        (
            [field()],
            [field(), {"kind": "BlackholeRouteConfig", "name": "128.0.0.0/1"}],
            "a blackhole route drops its replies",
        ),
        ([document()], [document(up=False)], "no link that is up has 10.0.0.11 or a DHCP client"),
        ([], [DUMMY], "no link that is up has 10.0.0.11 or a DHCP client"),
        ([], [field(addresses=["10.7.0.11/24"])], "no link that is up has 10.0.0.11 or a DHCP client"),
        ([], [DUMMY, {"kind": "DHCPv4Config", "name": "eth0"}], ""),
        ([], [field()], ""),
        ([], [field(addresses=["10.7.0.11/24"], gateway="10.7.0.1")], ""),
    ],
)
def test_link_and_route_changes(before, after, reason):
    assert wiring(after).outage(wiring(before)) == reason


@pytest.mark.parametrize(
    ("before", "after", "is_blocked"),
    [
        ([], [BLOCK], True),
        ([], [admit("192.0.2.0/24")], True),
        ([], [BLOCK, admit("10.0.0.0/24", "192.0.2.0/24")], False),
        ([BLOCK, admit("10.0.0.0/24", "192.0.2.0/24")], [BLOCK, admit("10.0.0.0/24", "192.0.3.0/24")], True),
        ([BLOCK, admit("192.0.2.0/24")], [BLOCK, admit("192.0.2.7/32")], False),
        ([BLOCK, admit("192.0.2.0/24", "192.0.3.0/24")], [BLOCK, admit("192.0.3.0/24")], False),
        ([BLOCK, admit("192.0.2.0/24")], [], False),
    ],
)
def test_firewall_changes(before, after, is_blocked):
    assert wiring([field(), *after]).blocks_operator(wiring([field(), *before])) == is_blocked


def via(gateway, destination="10.0.0.0/29", key="destination"):
    return [{"gateway": "10.0.0.1"}, {key: destination, "gateway": gateway}]


@pytest.mark.parametrize(
    ("after", "arrives"),
    [
        ([document(routes=via("10.0.0.99"))], False),
        ([field(routes=via("10.0.0.99", key="network"))], False),
        ([document(routes=via("10.0.0.1"))], True),
        ([document(routes=via("10.0.0.99", "10.0.0.0/16"))], True),
        ([document(routes=via("10.0.0.99", "10.0.0.64/29"))], True),
        ([document(gateway="10.0.0.99")], True),
        ([field(), {"kind": "BlackholeRouteConfig", "name": "10.0.0.5/32"}], False),
        ([field(gateway="", addresses=["10.0.0.11/32"])], False),
        ([field(21)], False),
    ],
)
def test_routes_to_a_neighbor(after, arrives):
    assert wiring(after).can_send_to("10.0.0.5", wiring([field()])) == arrives


@pytest.mark.parametrize("route", [{"network": "default", "gateway": "10.0.0.1"}, {"gateway": "10.0.0.1/24"}, None])
def test_invalid_route_of_a_vlan_is_skipped(route):
    changed = wiring([field(20, routes=[route, {"gateway": "10.0.0.1"}])])
    assert changed.outage(wiring([field(20)])) == ""
