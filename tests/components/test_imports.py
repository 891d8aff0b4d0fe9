"""Existing machines are imported by ID once, and are not changed."""

from types import SimpleNamespace
from typing import Any

import pytest
from talos_stacks.components.nodes.imports import ResourceImporter, check_unchanged

from talos_stacks.state.machine_changes import diff_inputs
from tests.components.imported import SECRETS
from tests.components.mocked import Request, requests
from tests.e2e.support.small import small_cluster

ONE, TWO, THREE, FOUR, FIVE = (f"6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a0{number}" for number in range(1, 6))
INSTANCE = {"id": ONE, "privateNic": TWO, "address": THREE}
CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"


def cluster_with_imports(kind: str) -> Any:
    """Return the small cluster with an existing control plane to import."""
    cluster = small_cluster(kind)
    cluster["nodes"][0] |= {
        "proxmox": {"adopt": True, "vmId": 500, "host": "pve2"},
        "openstack": {"adopt": ONE, "port": TWO},
        "scaleway": {"adopt": INSTANCE, "ephemeral": {"size": 100, "adopt": FOUR}},
    }[kind]
    if kind == "openstack":
        cluster["nodes"][1] |= {"adopt": THREE, "port": FOUR, "volumes": {"local": {"size": 100, "adopt": FIVE}}}
    if kind == "scaleway":
        cluster["platform"] |= {"privateNetwork": TWO, "gateway": {"address": "203.0.113.10"}}
    return cluster


def import_requests(kind: str) -> dict[tuple[str, str], Request]:
    return requests(cluster_with_imports(kind), secrets=SECRETS, preview=True)


@pytest.mark.parametrize(
    ("kind", "ids"),
    [
        ("proxmox", {("VmLegacy", CONTROL_PLANE): "pve2/500"}),
        (
            "openstack",
            {
                ("Instance", CONTROL_PLANE): ONE,
                ("Instance", WORKER): THREE,
                ("Volume", f"{WORKER}-local"): FIVE,
                ("VolumeAttach", f"{WORKER}-local"): f"{THREE}/{FIVE}",
            },
        ),
        (
            "scaleway",
            {
                ("Server", CONTROL_PLANE): f"fr-par-1/{ONE}",
                ("PrivateNic", CONTROL_PLANE): f"fr-par-1/{ONE}/{TWO}",
                ("Ip", CONTROL_PLANE): f"fr-par/{THREE}",
                ("Volume", f"{CONTROL_PLANE}-ephemeral"): f"fr-par-1/{FOUR}",
            },
        ),
    ],
)
def test_machine_is_imported_with_provider_id_format(kind: str, ids: dict[tuple[str, str], str]) -> None:
    imported = {key: request for key, request in import_requests(kind).items() if request.importId}
    assert {key: request.importId for key, request in imported.items()} == ids
    assert all(request.protect and not request.replaceOnChanges for request in imported.values())


@pytest.mark.parametrize("dhcp", [False, True])
def test_imported_vm_keeps_its_cloud_init_drive_or_stays_without_one(dhcp: bool) -> None:
    cluster = cluster_with_imports("proxmox")
    cluster["platform"]["dhcp"] = dhcp
    for number, node in enumerate(cluster["nodes"]):
        node["mac"] = f"BC:24:11:00:00:0{number}"
    assert "initialization" in requests(cluster, secrets=SECRETS, preview=True)["VmLegacy", CONTROL_PLANE].ignoreChanges


def instance_state(**inputs: Any) -> list[dict[str, Any]]:
    kind = "openstack:compute/instance:Instance"
    return [{"urn": f"urn:pulumi:small::talos-stacks::{kind}::{CONTROL_PLANE}", "type": kind, "inputs": inputs}]


def test_machine_in_state_is_not_imported_again() -> None:
    state = instance_state(networks=[{"port": TWO}], configDrive=True)
    options = ResourceImporter(state).options("Instance", CONTROL_PLANE, THREE, ["networks[0].port"])
    assert (options.import_, options.ignore_changes) == (None, [])


def test_unreadable_inputs_stay_ignored_after_removing_adopt() -> None:
    adoption = ResourceImporter(instance_state(networks=[{"fixedIpV4": "10.30.0.111"}], flavorName="m1.large"))
    options = adoption.options("Instance", CONTROL_PLANE, None, ["configDrive", "networks[0].port", "flavorName"])
    assert (options.import_, options.ignore_changes) == (None, ["configDrive", "networks[0].port"])


def errors_for_change(old: Any, new: Any, **outputs: Any) -> str:
    """Return the errors for a change to the imported control plane."""
    arguments: Any = SimpleNamespace(old_inputs=old, old_outputs=old | outputs, new_inputs=new)
    keys = {"memory.dedicated": ("memory",), "disks": ("platform", "datastore")}
    return "\n".join(map(str, check_unchanged(CONTROL_PLANE, ("nodes", 0), arguments, keys, {"tags"})))


def test_change_to_imported_machine_is_rejected_with_location() -> None:
    assert (
        errors_for_change(
            {"tags": ["old"], "memory": {"dedicated": 4096.0}}, {"tags": [], "memory": {"dedicated": 4096}}
        )
        == ""
    )
    assert (
        "nodes[0].memory: 8192 does not match small-controlplane, which has 4096; use the existing value"
        in errors_for_change({"memory": {"dedicated": 4096.0}}, {"memory": {"dedicated": 8192.0}})
    )
    assert "platform.datastore: does not match small-controlplane, which has a different value" in errors_for_change(
        {"disks": [{}, {"size": 1}]}, {"disks": [{}]}
    )
    assert "nodes[0].adopt: q35 does not match small-controlplane, which has pc for machine" in errors_for_change(
        {"machine": "pc"}, {"machine": "q35"}
    )


def test_provider_default_is_no_change_to_imported_machine() -> None:
    new = {"tags": ["new"], "powerState": "active"}
    assert errors_for_change({}, new, powerState="active") == ""
    assert "which has shutoff for powerState" in errors_for_change({"powerState": "shutoff"}, new)


def test_false_none_and_zero_inputs_are_equal() -> None:
    assert list(diff_inputs({"a": False, "only": 1}, {"a": None, "b": 0, "__defaults": ["b"]})) == []
