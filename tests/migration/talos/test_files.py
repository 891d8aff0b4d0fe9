"""Finding the nodes in a set of config files and patches."""

import json
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.findings import FindingsError
from talos_stacks.machinery import GenerateArgs, generate_configuration
from talos_stacks.migration.talos import NodeSpec, machines_in
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import EXAMPLES, bundle, configurations
from tests.versions import CONTRACT_1_13

TYPES = {
    f"{kind}.yaml": generate_configuration(
        GenerateArgs("prod", "https://10.1.0.10:6443", kind, bundle(), CONTRACT_1_13["contract"], "1.36.0")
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


@pytest.mark.parametrize(
    ("file", "patch", "kind"),
    [
        ("workers/a.yaml", PATCH, "worker"),
        ("cp1.yaml", PATCH, "controlplane"),
        ("cp1.yaml", PATCH.replace("{network", "{type: worker, network"), "worker"),
        ("a.yaml", PATCH.replace("eth0,", "eth0, vip: {ip: 10.1.0.10},"), "controlplane"),
    ],
)
def test_patch_or_its_path_states_the_machine_type(file: str, patch: str, kind: str) -> None:
    assert [machine.configuration.machine_type for machine in machines_in({**TYPES, file: patch})] == [kind]


def test_node_with_several_possible_configs_is_rejected() -> None:
    texts = {f"{disk}.yaml": TYPES["controlplane.yaml"].replace("/dev/sda", f"/dev/{disk}") for disk in ("vda", "vdb")}
    assert "cp-1 may have the config vda.yaml or vdb.yaml" in errors(texts, CONTROL_PLANE)[0]


def test_base_config_is_not_preferred_to_its_patched_copy() -> None:
    texts = {**TYPES, "controlplane-patched.yaml": TYPES["controlplane.yaml"].replace("/dev/sda", "/dev/vda")}
    (error,) = errors(texts, CONTROL_PLANE)
    assert "cp-1 may have the config controlplane.yaml or controlplane-patched.yaml" in error
    texts["cp-1.yaml"] = texts.pop("controlplane-patched.yaml")
    (machine,) = machines_in(texts, [CONTROL_PLANE])
    assert machine.configuration.find("machine", "install", "disk") == "/dev/vda"


def test_every_talos_file_below_the_folder_is_used_or_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    used = {
        "controlplane.yaml": TYPES["controlplane.yaml"],
        "a/b/c/d/cp-1.yaml": PATCH.replace("{network", "{nodeLabels: {$patch: delete}, network"),
        "applied.yaml": "machine: {features: {kubePrism: {port: 7445}}}",
        "values.yaml": "cluster: {name: cilium}\nreplicas: 3\n",
    }
    unused = {
        "worker.yaml": TYPES["worker.yaml"],
        "old/controlplane.yaml": TYPES["controlplane.yaml"].replace("/dev/sda", "/dev/vda"),
        "schematic.yaml": "customization: {extraKernelArgs: [quiet]}",
        "patches/swap.yaml": "machine: {sysctls: {vm.swappiness: '1'}}",
        "patches/json.yaml": "- {op: remove, path: /machine/features}",
        "patches/node.yaml.j2": "machine:\n{% if a %}\n  type: worker\n{% endif %}\n",
    }
    write(tmp_path, used | unused)
    assert main(["import", "talosctl", str(tmp_path), "--stack=a", "--talos-version=1.13.9", "--output=json"]) == 0
    result = json.loads(capsys.readouterr().out)
    named = {warning["file"] for warning in result["warnings"] if "is not imported" in warning["message"]}
    assert (named, result["waived"]) == ({str(tmp_path / name) for name in unused}, [])
    assert all(line in result["files"]["Pulumi.a.yaml"] for line in ("talos: v1.13.9", "address: 10.1.0.21"))
