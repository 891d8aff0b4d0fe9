"""The links, addresses and routes that follow from a machine's ports and its configuration."""

import pytest
import yaml

from talos_stacks.simulator.machine.hardware import Port
from talos_stacks.simulator.machine.links import KernelNetwork, addresses, vips
from tests.simulator.machine.devices import configure, get
from tests.simulator.machine.lab import Lab
from tests.simulator.machine.support import LEGACY, both_formats

ADDRESS = "10.1.0.11"


@both_formats
def test_only_links_on_existing_ports_come_up(documents) -> None:
    network = KernelNetwork(documents, [Port("eno1", "0000:18:00.1"), Port("eno2", "0000:3b:00.0")])
    assert [(name, link.kind, link.mtu, link.master_index, link.link_index) for name, link in network.links.items()][
        1:
    ] == [
        ("eno1", "", 9000, 4, 0),
        ("eno2", "", 1500, 0, 0),
        ("bond0", "bond", 9000, 0, 0),
        ("bond0.110", "vlan", 9000, 0, 4),
    ]
    assert [name for name, _ in network.addresses(ADDRESS)] == ["lo", "bond0.110"]
    assert ([*network.routes()], vips(documents)) == ([("", "10.1.0.1")], ("10.1.0.5",))
    assert network.unreachable_reason(ADDRESS) == ""


@both_formats
def test_bond_without_ports_makes_machine_unreachable(documents) -> None:
    assert KernelNetwork(documents, [Port()]).unreachable_reason(ADDRESS) == "bond0 has none of its ports"


def test_vip_on_vlan_without_address_makes_machine_unreachable() -> None:
    documents = [yaml.safe_load(LEGACY.replace("addresses: [10.1.0.11/24], ", ""))]
    assert "shared address" in KernelNetwork(documents, [Port()]).unreachable_reason(ADDRESS)


@pytest.mark.parametrize(("name", "is_lost"), [("enp65s0f0np0.110", True), ("enp65s0f0np.110", False)])
def test_link_name_over_kernel_limit_makes_machine_unreachable(name: str, is_lost: bool) -> None:
    vlan = {"kind": "VLANConfig", "name": name, "parent": "eth0", "addresses": [{"address": f"{ADDRESS}/24"}]}
    assert bool(KernelNetwork([vlan], [Port()]).unreachable_reason(ADDRESS)) == is_lost


def test_machine_does_not_listen_on_dummy_links() -> None:
    assert (
        addresses([{"kind": "DummyLinkConfig", "name": "dummy0", "addresses": [{"address": "fd00:99::1/128"}]}]) == ()
    )
    interface = {"interface": "dummy0", "dummy": True, "addresses": ["fd00:99::1/128"]}
    assert addresses([{"machine": {"network": {"interfaces": [interface]}}}]) == ()


async def test_api_serves_links_addresses_and_routes(lab: Lab) -> None:
    machine = await lab.in_maintenance("a", 11)
    assert [*await get(lab, machine, "LinkStatuses.net")] == ["eth0", "lo"]
    await configure(lab, machine, LEGACY.replace("10.1.0", lab.network))
    assert (await get(lab, machine, "LinkStatuses.net"))["bond0.110"]["vlan"] == {"vlanID": 110}
    assert f"bond0.110/{lab.network}.11/24" in await get(lab, machine, "AddressStatuses.net")
    assert [*(await get(lab, machine, "RouteStatuses.net")).values()] == [{"dst": "", "gateway": f"{lab.network}.1"}]
