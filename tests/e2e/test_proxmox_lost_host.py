"""A cluster whose Proxmox VE host goes down, with a control plane node and a worker on it."""

import pytest

from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.docs.outputs import assert_documented
from tests.e2e.support.rehearsal import Json, Rehearsal
from tests.e2e.support.small import small_cluster
from tests.versions import NEXT_KUBERNETES_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive, pytest.mark.timeout(1200)]

LOST = {"cp-3": 113, "small-worker": 121}


def two_host_topology() -> Json:
    topology: Json = small_cluster("proxmox")
    control_plane, worker = topology["nodes"]
    topology["nodes"] = [control_plane | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in (1, 2, 3)]
    topology["nodes"][2]["host"] = "pve2"
    topology["nodes"].append(worker | {"host": "pve2"})
    topology["rollout"] = {"timeout": 120}
    topology["network"]["vip"] = "10.30.0.110"
    del topology["manifests"]
    return topology


def run(rehearsal: Rehearsal, *arguments: str, fails: bool = False, documented_as: str = "") -> str:
    """Run a command, and return its output on one line."""
    output = rehearsal.cli(*arguments, fails=fails)
    if documented_as:
        assert_documented(documented_as, output)
    return " ".join(output.split())


def test_nodes_of_a_dead_host_are_held_and_rebuilt_and_their_stale_vms_are_stopped(rehearsal: Rehearsal) -> None:
    rehearsal.topology = two_host_topology()
    rehearsal.save()
    store = Store(rehearsal.run.folder / "proxmox.json")
    with rehearsal.deployed():
        run(rehearsal, "lab", "host", "pve2", "isolated")
        rehearsal.node("small-worker").update(host="pve", vmId=1121)
        rehearsal.save()
        assert "small-worker still answers" in run(rehearsal, "up", "--yes", fails=True)

        run(rehearsal, "lab", "host", "pve2", "down")
        rehearsal.topology = two_host_topology()
        rehearsal.save()
        assert "the host pve2 of cp-3 and small-worker is offline" in rehearsal.cli_result("status").stdout
        rehearsal.patch("all/90-sysctl.yaml", "machine:\n  sysctls:\n    vm.max_map_count: '123456'\n")
        since = len(rehearsal.journal())
        output = run(rehearsal, "up", "--yes", "--refresh", documented_as="host-down")
        assert "cp-3 is held, because its host pve2 is offline" in output and "`vmId: 1113`" in output
        assert set(rehearsal.machines_with("configuration", since)) == {"cp-1", "cp-2"}

        for name, vm_id in LOST.items():
            rehearsal.node(name).update(host="pve", vmId=vm_id + 1000)
        rehearsal.node("cp-1")["memory"] += 1024
        rehearsal.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
        rehearsal.save()
        assert "can only give up" in rehearsal.up(fails=True)
        since = len(rehearsal.journal())
        output = run(rehearsal, "up", "--yes", documented_as="host-rebuild")
        configured = [entry["machine"] for entry in rehearsal.journal()[since:] if entry["event"] == "configuration"]
        assert list(dict.fromkeys(configured))[:2] == list(LOST)
        assert "the VM with the ID 121 is given up" in output and "/etc/pve/nodes/pve2/qemu-server/121.conf" in output
        assert "system disk at scsi0: given up with its data" in output and "deleted with its data" not in output
        assert "VM dropped from the state" in output and "machine deleted" not in output
        assert all(item["inputs"].get("nodeName") != "pve2" for item in rehearsal.state() if "inputs" in item)
        assert rehearsal.steps() == {}

        run(rehearsal, "lab", "host", "pve2", "up")
        assert "small-worker: its stale VM 121 runs on pve2" in rehearsal.cli_result("status").stdout
        output = run(rehearsal, "up", "--yes", documented_as="host-returned")
        assert "qm destroy 121 --purge" in output and "qm destroy 1121" not in output
        running = {int(number) for number, vm in store.read()["vms"].items() if vm["running"]}
        assert running == {111, 112, 1113, 1121}
        assert rehearsal.journal("violation") == []


def test_node_of_a_dead_host_retires_and_its_cluster_is_destroyed(rehearsal: Rehearsal) -> None:
    rehearsal.topology = small_cluster("proxmox") | {"rollout": {"timeout": 120}}
    rehearsal.node("small-worker")["host"] = "pve2"
    rehearsal.topology["nodes"].append(rehearsal.node("small-worker") | {"name": "other", "address": "10.30.0.122"})
    rehearsal.save()
    with rehearsal.deployed():
        run(rehearsal, "lab", "host", "pve2", "down")
        assert "other is held" in rehearsal.cli_result("preview", "--refresh").stdout
        rehearsal.node("other")["retire"] = True
        rehearsal.save()
        assert "the VM with the ID 122 is given up" in run(rehearsal, "up", "--yes")
        destroyed = rehearsal.cli_result("destroy", "--yes")
        assert destroyed.returncode == 0, destroyed.stderr
        assert "`qm destroy 121 --purge` and `qm destroy 122 --purge`" in " ".join(destroyed.stderr.split())
        assert rehearsal.state() == []
        assert set(Store(rehearsal.run.folder / "proxmox.json").read()["vms"]) == {"121", "122"}
