"""An import takes a static address for the node's own only if the config shows that."""

import pytest

from talos_stacks.machinery import parse_configuration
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
