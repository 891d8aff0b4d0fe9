"""The ports of a config must exist before it is applied, and its links afterwards."""

import pytest

from talos_stacks.clients.talos.hardware import Link
from talos_stacks.lifecycle.inspection.links import link_faults, port_faults
from talos_stacks.machineconfig.link_settings import link_settings
from tests.documents import document
from tests.lifecycle.inspection.support import config, interfaces, ports, problems

VLAN = {"vlanId": 7, "addresses": ["10.0.0.2/24"], "routes": [{"network": "0.0.0.0/0", "gateway": "10.0.0.1"}]}


def bond(*slots):
    members = [{"busPath": f"0000:18:00.{slot}"} for slot in slots]
    return interfaces({"interface": "bond0", "mtu": 9000, "bond": {"deviceSelectors": members}, "vlans": [VLAN]})


def aliased(match, name="net0"):
    return config(
        document("LinkAliasConfig", name=name, selector={"match": match}), document("LinkConfig", name="net0")
    )


@pytest.mark.parametrize(
    ("wanted", "missing"),
    [
        (interfaces({"interface": "eno1"}, {"interface": "enp24s0f2"}), []),
        (interfaces({"interface": "eth9", "ignore": True}, {"interface": "dummy0", "dummy": True}), []),
        (interfaces({"deviceSelector": {"hardwareAddr": "02:*:01", "physical": True}, "vlans": [VLAN]}), []),
        (bond(1, 2), []),
        (aliased('mac(link.hardware_addr) == "02:00:00:00:00:02"'), []),
        (aliased('link.driver == "ice"', "net%d"), []),
        (interfaces({"interface": "eth0"}), ["link eth0"]),
        (interfaces({"interface": "br0", "bridge": {"interfaces": ["eno1", "eno3"]}}), ["link eno3"]),
        (bond(1, 3), ['link {"busPath": "0000:18:00.3"}']),
        (aliased('link.driver == "ice"'), ["link net0"]),
        (aliased('link.driver == "igb"'), ["link net0"]),
        (config(document("VLANConfig", name="eth0.7", vlanID=7, parent="eth0")), ["link eth0"]),
        (config(document("Layer2VIPConfig", name="10.0.0.5", link="eth0")), ["link eth0"]),
    ],
)
def test_ports_must_exist(wanted, missing):
    assert [fault.subject for fault in port_faults(wanted, ports())] == missing


def test_each_part_of_a_link_must_be_in_the_kernel():
    settings = list(link_settings(bond(1, 2)))
    links = ports(master_index=3) | {
        "bond0": Link(index=3, type=1, kind="bond", mtu=9000),
        "bond0.7": Link(index=4, type=1, kind="vlan", link_index=3, vlan={"vid": 7}),
    }
    assert problems(link_faults(settings, links, {("bond0.7", "10.0.0.2/24")}, {("", "10.0.0.1")})) == []
    links["eno2"].master_index, links["bond0"].mtu = 0, 1500
    assert problems(link_faults(settings, links, {("eno2", "10.0.0.2/24")}, {("", "10.0.0.9")})) == [
        'link bond0: lacks the member {"busPath": "0000:18:00.2"}',
        "link bond0.7: lacks the address 10.0.0.2/24",
        "link bond0.7: lacks the route to default via 10.0.0.1",
        "link bond0: has MTU 1500 instead of 9000",
    ]
    assert problems(link_faults(settings, ports(), (), ())) == [
        "link bond0: does not exist",
        "link bond0.7: does not exist",
    ]
