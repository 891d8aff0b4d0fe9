"""The way to machines behind a gateway: ports that follow from addresses alone."""

from ipaddress import IPv4Address
from typing import Any

from talos_stacks.topology import load
from talos_stacks.topology.port_forwards import openings, ways
from tests.topology.stacks import valid


def ports(edit: Any = None) -> dict[str, int]:
    topology = load(valid("scaleway-every-key", edit))
    return {f"{each.address}:{each.port}": each.public_port for each in openings(topology)}


def test_every_machine_has_a_port_and_so_has_the_kubernetes_api() -> None:
    assert ports() == {
        "172.16.20.11:50000": 50011,
        "172.16.20.21:50000": 50021,
        "172.16.20.5:6443": 40005,
        "172.16.20.11:6443": 40011,
    }


def test_no_port_depends_on_the_other_entries() -> None:
    def edit(cluster: Any) -> None:
        cluster["nodes"].insert(0, {**cluster["nodes"][0], "name": "cp-00", "address": "172.16.20.10"})
        cluster["nodes"].reverse()

    assert ports().items() < ports(edit).items()


def test_a_machine_that_is_no_longer_in_the_file_is_reached_until_it_has_left() -> None:
    topology = load(valid("scaleway-every-key"))
    found = openings(topology, [IPv4Address("172.16.20.22"), IPv4Address("172.16.20.21")])
    assert len(found) == len(openings(topology)) + 1 and 50022 in {each.public_port for each in found}


def test_the_endpoint_leads_to_the_load_balancer() -> None:
    assert ways(load(valid("scaleway-every-key")))["k8s.example.net:6443"] == "203.0.113.10:40005"


def test_machines_without_an_open_port_are_reached_as_they_are() -> None:
    assert ways(load(valid("scaleway"))) == {} and ways(load(valid("proxmox"))) == {}
