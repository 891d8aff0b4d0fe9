"""Virtual machines that ran before the stack knew them become its own, and notice nothing."""

import pytest

from tests.e2e.support.rehearsal import Rehearsal, name_of
from tests.e2e.support.small import small

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

TOUCHED = {"boot", "reboot", "power-off", "installed", "reset", "wiped", "deleted", "etcd-bootstrap", "etcd-left"}


def forget_machines(rehearsal: Rehearsal) -> None:
    """Take the VMs, and all that stands on them, off the record, as if somebody else had made them."""
    for resource in rehearsal.state():
        if resource["type"].endswith(":VmLegacy"):
            rehearsal.pulumi("state", "delete", "--force", "--target-dependents", "--yes", resource["urn"])


def test_machines_are_taken_over_by_their_ids_as_they_are(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small("proxmox")
    rehearsal.save()
    with rehearsal.living():
        forget_machines(rehearsal)
        before = len(rehearsal.journal())
        for node in rehearsal.topology["nodes"]:
            node["adopt"] = True
        worker, plane = rehearsal.node("small-worker"), rehearsal.node("small-controlplane")
        worker["memory"], plane["bios"] = 8192, "seabios"
        rehearsal.save()
        said = rehearsal.pulumi("preview", "--non-interactive", fails=True)
        assert "nodes[1].memory: 8192 is not what small-worker has: 4096; write what it has" in said
        assert "nodes[0].bios: seabios is not what small-controlplane has: ovmf; write what it has" in said
        worker["memory"] = 4096
        del plane["bios"]
        rehearsal.save()
        said = rehearsal.up()
        assert all(f"VmLegacy {node['name']} import" in said for node in rehearsal.topology["nodes"])
        for node in rehearsal.topology["nodes"]:
            del node["adopt"]
        rehearsal.save()
        assert rehearsal.steps() == {}
        assert [each for each in rehearsal.journal()[before:] if each["event"] in TOUCHED] == []
        assert "VmLegacy small-worker" in {name_of(each["urn"]) for each in rehearsal.state()}
        assert rehearsal.journal("violation") == []


def test_a_server_is_taken_over_with_its_volume(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small("openstack")
    worker = rehearsal.node("small-worker")
    worker["volumes"] = {"data": {"size": 100}}
    rehearsal.save()
    with rehearsal.living():
        ids = {name_of(each["urn"]): each.get("id") for each in rehearsal.state()}
        for kind in ("Instance", "Port", "Volume"):
            for urn in [each["urn"] for each in rehearsal.state() if each["type"].endswith(f":{kind}")]:
                rehearsal.pulumi("state", "delete", "--force", "--target-dependents", "--yes", urn)
        before = len(rehearsal.journal())
        for node in rehearsal.topology["nodes"]:
            node |= {"adopt": ids[f"Instance {node['name']}"], "port": ids[f"Port {node['name']}"]}
        worker["volumes"] = {"data": {"size": 101, "adopt": ids["Volume small-worker-data"]}}
        rehearsal.save()
        said = rehearsal.pulumi("preview", "--non-interactive", fails=True)
        assert "nodes[1].volumes.data.size: 101 is not what small-worker-data has: 100; write what it has" in said
        worker["volumes"]["data"]["size"] = 100
        rehearsal.save()
        said = rehearsal.up()
        assert all(f"{kind} small-worker-data import" in said for kind in ("Volume", "VolumeAttach"))
        for part in (*rehearsal.topology["nodes"], worker["volumes"]["data"]):
            del part["adopt"]
        rehearsal.save()
        assert rehearsal.steps() == {}
        assert [each for each in rehearsal.journal()[before:] if each["event"] in TOUCHED] == []
