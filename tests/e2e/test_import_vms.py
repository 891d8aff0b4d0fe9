"""Import existing virtual machines into a stack without disturbing them."""

import shlex

import pytest

from tests.e2e.support.rehearsal import Rehearsal, kind_and_name
from tests.e2e.support.small import small_cluster

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.usefixtures("lab_imports")]

DISRUPTIVE_EVENTS = {
    "boot",
    "reboot",
    "power-off",
    "installed",
    "reset",
    "wiped",
    "deleted",
    "etcd-bootstrap",
    "etcd-left",
}


def delete_from_state(rehearsal: Rehearsal, *kinds: str) -> None:
    """Delete resources and their dependents from the state, as if another tool had created them."""
    resources = rehearsal.state()
    for kind in kinds:
        for urn in (resource["urn"] for resource in resources if resource["type"].endswith(f":{kind}")):
            rehearsal.pulumi("state", "delete", "--force", "--target-dependents", "--yes", urn)


def test_proxmox_vms_are_imported_unchanged(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox")
    rehearsal.save()
    with rehearsal.deployed():
        delete_from_state(rehearsal, "VmLegacy")
        since = len(rehearsal.journal())
        for node in rehearsal.topology["nodes"]:
            node["adopt"] = True
        worker, control_plane = rehearsal.node("small-worker"), rehearsal.node("small-controlplane")
        worker["memory"], control_plane["bios"] = 8192, "seabios"
        rehearsal.save()
        output = rehearsal.pulumi("preview", "--non-interactive", fails=True)
        assert "nodes[1].memory: 8192 does not match small-worker, which has 4096; use the existing value" in output
        assert (
            "nodes[0].bios: seabios does not match small-controlplane, which has ovmf; use the existing value" in output
        )
        worker["memory"] = 4096
        del control_plane["bios"]
        rehearsal.save()
        output = rehearsal.up()
        assert all(f"VmLegacy {node['name']} import" in output for node in rehearsal.topology["nodes"])
        for node in rehearsal.topology["nodes"]:
            del node["adopt"]
        rehearsal.save()
        assert rehearsal.steps() == {}
        assert [entry for entry in rehearsal.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS] == []
        assert "VmLegacy small-worker" in {kind_and_name(resource["urn"]) for resource in rehearsal.state()}
        assert rehearsal.journal("violation") == []


def test_vm_of_a_rejected_import_is_not_deleted_with_its_entry(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox") | {"allowSchedulingOnControlPlanes": True}
    rehearsal.save()
    with rehearsal.deployed():
        delete_from_state(rehearsal, "VmLegacy", "BringUp")
        since = len(rehearsal.journal())
        rehearsal.topology["secrets"] = {"importFrom": "machineSecrets"}
        for node in rehearsal.topology["nodes"]:
            node["adopt"] = True
        rehearsal.save()
        rehearsal.patch("worker/90-pending.yaml", "machine: {env: {PENDING: 'yes'}}\n")
        for _ in range(2):
            assert "would change imported nodes" in rehearsal.cli("up", "--yes", fails=True)
        (rehearsal.project / "patches/worker/90-pending.yaml").unlink()
        del rehearsal.topology["nodes"][1]
        rehearsal.save()
        output = rehearsal.cli("up", "--yes", fails=True)
        assert "small-worker: its VM with the ID 121 is in the state, but no longer in the stack file" in output
        hint = output.partition("`talos-stacks pulumi ")[2].partition("`")[0]
        rehearsal.pulumi(*shlex.split(hint), "--yes")
        rehearsal.cli("up", "--yes")
        assert [entry for entry in rehearsal.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS] == []


def test_openstack_server_is_imported_with_its_volume(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("openstack")
    worker = rehearsal.node("small-worker")
    worker["volumes"] = {"data": {"size": 100}}
    rehearsal.save()
    with rehearsal.deployed():
        ids = {kind_and_name(resource["urn"]): resource.get("id") for resource in rehearsal.state()}
        delete_from_state(rehearsal, "Instance", "Port", "Volume")
        since = len(rehearsal.journal())
        for node in rehearsal.topology["nodes"]:
            node |= {"adopt": ids[f"Instance {node['name']}"], "port": ids[f"Port {node['name']}"]}
        worker["volumes"] = {"data": {"size": 101, "adopt": ids["Volume small-worker-data"]}}
        rehearsal.save()
        output = rehearsal.pulumi("preview", "--non-interactive", fails=True)
        error = "nodes[1].volumes.data.size: 101 does not match small-worker-data, which has 100"
        assert f"{error}; use the existing value" in output
        worker["volumes"]["data"]["size"] = 100
        rehearsal.save()
        output = rehearsal.up()
        assert all(f"{kind} small-worker-data import" in output for kind in ("Volume", "VolumeAttach"))
        for part in (*rehearsal.topology["nodes"], worker["volumes"]["data"]):
            del part["adopt"]
        rehearsal.save()
        assert rehearsal.steps() == {}
        assert [entry for entry in rehearsal.journal()[since:] if entry["event"] in DISRUPTIVE_EVENTS] == []
