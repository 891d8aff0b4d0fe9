"""Finding the nodes in a set of config files and patches."""

from ipaddress import IPv4Address

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.migration.talos import NodeSpec, machines_in
from tests.migration.talos.clusters import EXAMPLES, bundle, configurations

TYPES = {
    f"{kind}.yaml": generate_configuration(
        GenerateArgs("prod", "https://10.1.0.10:6443", kind, bundle(), "v1.13", "1.36.0")
    )
    for kind in ("controlplane", "worker")
}
"""The base configs that `talosctl gen config` writes."""
PATCH = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.1.0.21/24]}]}}"
CONTROL_PLANE = NodeSpec("cp-1", "controlplane", IPv4Address("10.1.0.11"))


def errors(texts: dict[str, str], *nodes: NodeSpec) -> list[str]:
    with pytest.raises(FindingsError) as caught:
        machines_in(texts, nodes)
    return [str(finding) for finding in caught.value.findings]


def test_config_with_hostname_is_a_node() -> None:
    texts = {f"{name}.yaml": text for name, text in configurations(EXAMPLES["addresses_and_a_vip"]).items()}
    machines = [(machine.name, str(machine.address), machine.is_control_plane) for machine in machines_in(texts)]
    assert machines == [("cp-1", "10.1.0.11", True), ("cp-2", "10.1.0.12", True), ("worker-1", "10.1.0.21", False)]


def test_patch_belongs_to_node_named_by_its_file() -> None:
    machines = machines_in({**TYPES, "w1.patch.yaml": PATCH}, (CONTROL_PLANE, NodeSpec("w1", "worker")))
    assert [(machine.name, str(machine.address)) for machine in machines] == [
        ("cp-1", "10.1.0.11"),
        ("w1", "10.1.0.21"),
    ]
    assert machines[1].configuration.machine_type == "worker"


def test_missing_node_details_are_reported() -> None:
    fix = "pass --control-plane NAME=ADDRESS or --worker NAME=ADDRESS"
    assert errors(TYPES) == [f"machine configuration: the files do not identify any node; {fix}"]
    assert errors({**TYPES, "w1.yaml": PATCH}) == [f"w1.yaml: does not show whether w1 is a control plane node; {fix}"]
    only = {"controlplane.yaml": TYPES["controlplane.yaml"], "w1.yaml": PATCH}
    assert errors(only, NodeSpec("w1", "worker")) == [
        "w1.yaml: is a patch for w1, but worker.yaml is missing; add the base config that `talosctl gen config`"
        " generates for this machine type"
    ]


def test_unrelated_yaml_file_is_rejected_by_name() -> None:
    hint = "omit this file if it is neither a machine config nor a patch"
    assert errors({"values.yaml": "replicas: 3\n"}) == [f"values.yaml: the document at line 1 has no kind; {hint}"]
