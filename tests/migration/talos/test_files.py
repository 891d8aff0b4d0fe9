"""Which machines files describe, and what has to be said of them."""

from ipaddress import IPv4Address

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.migration.talos import Said, machines_in
from tests.migration.talos.clusters import SHAPES, bundle, configurations

TYPES = {
    f"{kind}.yaml": generate_configuration(
        GenerateArgs("prod", "https://10.1.0.10:6443", kind, bundle(), "v1.13", "1.36.0")
    )
    for kind in ("controlplane", "worker")
}
"""What `talosctl gen config` writes."""
PATCH = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.1.0.21/24]}]}}"
PLANE = Said("cp-1", "controlplane", IPv4Address("10.1.0.11"))


def refused(texts: dict[str, str], *said: Said) -> list[str]:
    with pytest.raises(FindingsError) as caught:
        machines_in(texts, said)
    return [str(each) for each in caught.value.findings]


def test_a_configuration_with_a_host_name_is_a_machine() -> None:
    texts = {f"{name}.yaml": text for name, text in configurations(SHAPES["addresses_and_a_vip"]).items()}
    found = [(each.name, str(each.address), each.is_control_plane) for each in machines_in(texts)]
    assert found == [("cp-1", "10.1.0.11", True), ("cp-2", "10.1.0.12", True), ("worker-1", "10.1.0.21", False)]


def test_a_patch_is_of_the_machine_whose_name_its_file_has() -> None:
    found = machines_in({**TYPES, "w1.patch.yaml": PATCH}, (PLANE, Said("w1", "worker")))
    assert [(each.name, str(each.address)) for each in found] == [("cp-1", "10.1.0.11"), ("w1", "10.1.0.21")]
    assert found[1].configuration.machine_type == "worker"


def test_what_nobody_says_is_asked_for() -> None:
    say = "name it: --control-plane NAME=ADDRESS, or --worker NAME=ADDRESS"
    assert refused(TYPES) == [f"machine configuration: the files name no machine; {say}"]
    assert refused({**TYPES, "w1.yaml": PATCH}) == [f"w1.yaml: does not say whether w1 is a control plane; {say}"]
    only = {"controlplane.yaml": TYPES["controlplane.yaml"], "w1.yaml": PATCH}
    assert refused(only, Said("w1", "worker")) == [
        "w1.yaml: is a patch for w1, and there is no worker.yaml; add what `talosctl gen config` makes for all machines"
        " of a type"
    ]


def test_what_is_no_configuration_is_named() -> None:
    cure = "leave it out if it is neither a machine configuration nor a patch of one"
    assert refused({"values.yaml": "replicas: 3\n"}) == [f"values.yaml: the document at line 1 has no kind; {cure}"]
