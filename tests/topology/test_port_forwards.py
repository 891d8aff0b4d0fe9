"""Gateway port forwards, whose port numbers depend only on the target address."""

from ipaddress import IPv4Address
from typing import Any

from talos_stacks.topology import load
from talos_stacks.topology.port_forwards import forwarded_addresses, gateway_ports
from tests.topology.stacks import valid


def ports(edit: Any = None) -> dict[str, int]:
    topology = load(valid("scaleway-every-key", edit))
    return {f"{forward.address}:{forward.port}": forward.public_port for forward in gateway_ports(topology)}


def test_every_node_and_the_kubernetes_api_get_a_port() -> None:
    assert ports() == {
        "172.16.20.11:50000": 50011,
        "172.16.20.21:50000": 50021,
        "172.16.20.5:6443": 40005,
        "172.16.20.11:6443": 40011,
    }


def test_ports_are_stable_when_other_nodes_change() -> None:
    def edit(cluster: Any) -> None:
        cluster["nodes"].insert(0, {**cluster["nodes"][0], "name": "cp-00", "address": "172.16.20.10"})
        cluster["nodes"].reverse()

    assert ports().items() < ports(edit).items()


def test_removed_node_keeps_its_port_until_it_is_gone() -> None:
    topology = load(valid("scaleway-every-key"))
    forwards = gateway_ports(topology, [IPv4Address("172.16.20.22"), IPv4Address("172.16.20.21")])
    assert len(forwards) == len(gateway_ports(topology)) + 1 and 50022 in {forward.public_port for forward in forwards}


def test_endpoint_is_forwarded_to_the_load_balancer() -> None:
    assert forwarded_addresses(load(valid("scaleway-every-key")))["k8s.example.net:6443"] == "203.0.113.10:40005"


def test_nodes_are_reached_directly_without_port_forwards() -> None:
    assert forwarded_addresses(load(valid("scaleway"))) == {} and forwarded_addresses(load(valid("proxmox"))) == {}
