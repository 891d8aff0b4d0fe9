"""A new kubelet and a new bootstrap token stop at the first node whose workloads do not come back."""

import json
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.kubernetes_upgrade.run import upgrade_kubernetes
from talos_stacks.lifecycle.kubernetes_upgrade.spec import KubernetesTarget, NodeImages
from talos_stacks.lifecycle.rotation.apply import RollingRestart
from tests.lifecycle.workload.workloads import add_shop

OLD, NEW = (f"ghcr.io/siderolabs/kubelet:v1.35.{patch}" for patch in (1, 2))


@pytest.fixture
def kubelets(memory, monkeypatch):
    """Return a function that upgrades the kubelets. The new one breaks the pods of w2."""
    for step in ("Preflight.run", "_Upgrade._pull_image", "Gates.unmet"):
        monkeypatch.setattr(f"talos_stacks.lifecycle.kubernetes_upgrade.run.{step}", AsyncMock(return_value=None))
    memory.add("w3", "worker")
    memory.workloads.add("agent", "DaemonSet")
    for machine in memory.machines.values():
        config = json.loads(machine.active_config)
        config["machine"]["kubelet"] = {"image": OLD}
        machine.config = json.dumps(config)

    def restart():
        memory.workloads.broken = {"w2": "no network"} if NEW in memory["w2"].config else {}

    memory.after("ApplyConfiguration w2", restart, times=2)

    async def upgrade(image):
        members = (NodeImages(it.ref, it.is_control_plane, {"kubelet": image}) for it in memory.machines.values())
        target = KubernetesTarget("v1.35.2", tuple(members), 4, cluster_exists=True)
        await upgrade_kubernetes(target, memory.credentials, memory.report, adopt=False)

    return upgrade


async def test_kubelet_upgrade_stops_and_its_revert_begins_with_the_damaged_node(memory, kubelets):
    with pytest.raises(OperationError, match="DaemonSet default/agent to have a ready pod on w2"):
        await kubelets(NEW)
    with pytest.raises(OperationError, match="w3 was not changed"):
        await kubelets(NEW)
    assert OLD in memory["w3"].config
    await kubelets(OLD)
    assert all(OLD in machine.config for machine in memory.machines.values())


async def test_kubelet_upgrade_fails_for_a_pod_that_crashes_during_the_last_node(memory, kubelets):
    memory.clear_hooks()
    memory.after("ApplyConfiguration w3", lambda: memory.workloads.broken.update(w1="no network"))
    with pytest.raises(OperationError, match="DaemonSet default/agent to have a ready pod on w1"):
        await kubelets(NEW)


async def test_rolling_restart_stops_and_so_does_its_repetition(memory):
    add_shop(memory)
    changed = []

    async def apply_change(machine, *_):
        changed.append(machine.name)
        memory.workloads.broken[machine.name] = "no network"

    machines = SimpleNamespace(newest_credentials=memory.credentials, running=list, apply_change=apply_change)
    for worker, error in zip(memory.workers, ("Deployment default/shop", "w2 was not changed"), strict=True):
        restart = RollingRestart(memory.control_planes, memory.workers, machines, memory.wait_options())
        with pytest.raises(NotReady, match=error):
            await restart.change_worker(worker, str, "")
    assert changed == ["w1"]
