"""An import takes a static address for the node's own only if the config shows that."""

import pytest

from talos_stacks.cli.main import main
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.sources.resources import machines_in
from talos_stacks.migration.talos import Machine

DHCP = "{interface: eth0, dhcp: true}"
STORAGE = "{interface: eth1, addresses: [10.77.0.11/24]}"
NEAR_ENDPOINT = "{interface: eth2, addresses: [10.9.0.11/24]}"
ROUTED = "{interface: eth3, addresses: [10.5.0.11/24], routes: [{gateway: 10.5.0.1}]}"


@pytest.mark.parametrize(
    ("links", "subnets", "address"),
    [
        ([DHCP, STORAGE], "10.9.0.0/24", None),
        ([DHCP, STORAGE], "10.0.0.0/8", None),
        ([STORAGE], "", None),
        ([DHCP, ROUTED], "", None),
        ([ROUTED], "'!10.5.0.0/24'", None),
        ([ROUTED, ROUTED.replace("10.5", "10.6").replace("eth3", "eth4")], "", None),
        ([DHCP, STORAGE], "10.77.0.0/24", "10.77.0.11"),
        ([STORAGE, ROUTED], "", "10.5.0.11"),
        ([STORAGE, NEAR_ENDPOINT], "", "10.9.0.11"),
    ],
)
def test_address_is_evident_or_asked_for(links: list[str], subnets: str, address: str | None) -> None:
    text = f"""
    machine: {{network: {{interfaces: [{", ".join(links)}]}}, kubelet: {{nodeIP: {{validSubnets: [{subnets}]}}}}}}
    cluster: {{controlPlane: {{endpoint: "https://10.9.0.10:6443"}}}}
    """
    machine = Machine("w1.yaml", parse_configuration(text), "w1")
    assert str(machine.address) == str(address)
    assert ["--worker w1=ADDRESS" in finding.hint for finding in machine.missing()] == ([] if address else [True])


@pytest.mark.parametrize("links", ["{interface: eth0, addresses: ['fd00::11/64']}", ""])
def test_node_with_only_ipv6_is_told_to_get_ipv4(links: str) -> None:
    text = "machine: {network: {interfaces: [%s]}}\ncluster: {controlPlane: {endpoint: 'https://[fd00::10]:6443'}}"
    (finding,) = Machine("w1.yaml", parse_configuration(text % links), "w1").missing()
    assert "only IPv6" in finding.message and "give each node an IPv4 address" in finding.hint
    assert not list(Machine("w1.yaml", parse_configuration(text % ROUTED), "w1").missing())


@pytest.mark.parametrize("arguments", [["cluster", "fd00::11"], ["talosctl", ".", "--worker", "w1=fd00::11"]])
def test_ipv6_argument_is_rejected_for_its_family(arguments: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["import", *arguments, "--stack=a"]) != 0
    assert "fd00::11 is an IPv6 address; a stack reaches its nodes over IPv4" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("endpoints", "addresses"),
    [
        (["10.9.0.11", "10.9.0.12:50000"], ["10.9.0.11", "10.9.0.12"]),
        (["10.9.0.11", "10.9.0.11"], ["None", "None"]),
        (["10.9.0.11", "cp.example.net"], ["None", "None"]),
        (["192.0.2.1:50001", "192.0.2.1:50002"], ["None", "None"]),
        (["10.9.0.10"], ["None"]),
    ],
)
def test_endpoint_in_a_state_is_the_address_only_if_it_is_the_nodes_own(endpoints, addresses) -> None:
    config = "machine: {network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.9.0.10}}]}}"
    instances = [
        {"attributes": {"node": f"cp-{index}", "endpoint": endpoint, "machine_configuration": config}}
        for index, endpoint in enumerate(endpoints)
    ]
    machines = machines_in([{"type": "talos_machine_configuration_apply", "name": "this", "instances": instances}])
    assert [str(machine.address) for machine in machines] == addresses
