"""Talos cordons its Node before a legacy upgrade and uncordons it after the boot."""

import pytest

from talos_stacks.clients.talos.gen.machine_pb2 import UpgradeRequest
from talos_stacks.simulator.machine.machine import SimulatedMachine
from talos_stacks.simulator.machine.mini_apiserver.server import KubeApi
from tests.simulator.machine.lab import Lab, cluster_of, until
from tests.simulator.machine.patches import installer
from tests.simulator.machine.support import NEXT
from tests.versions import NEXT_TALOS_PATCH, TALOS

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]
cluster = cluster_of("cp1", "w1")


async def unschedulable(cluster: Lab, name: str) -> bool:
    """Return whether a Node is cordoned."""
    session = cluster.named("cp1").session
    assert session and isinstance(session.kubeapi, KubeApi)
    node = await session.kubeapi.nodes.one(name)
    return bool(node and node["spec"].get("unschedulable"))


async def upgrade(cluster: Lab, machine: SimulatedMachine, version: str) -> None:
    """Upgrade with the legacy RPC and wait for the Node to rejoin."""
    await cluster.call(machine, "MachineService/Upgrade", UpgradeRequest(image=installer(version)))
    await until(lambda: machine.version == version and machine.session and machine.session.kubelet.joined, "upgraded")


async def test_talos_uncordons_its_own_cordon_after_boot(cluster: Lab) -> None:
    machine = cluster.named("w1")
    await upgrade(cluster, machine, NEXT_TALOS_PATCH)
    assert cluster.events("cordoned", "w1")
    await until(lambda: cluster.events("uncordoned", "w1"), "the uncordon")
    assert not await unschedulable(cluster, "w1")
    assert cluster.events("node-cordoned", "w1") and cluster.events("node-uncordoned", "w1")


async def test_foreign_cordon_survives_the_boot(cluster: Lab) -> None:
    session = cluster.named("cp1").session
    assert session and isinstance(session.kubeapi, KubeApi)
    await session.kubeapi.nodes.patch("w1", {"spec": {"unschedulable": True}})
    await upgrade(cluster, cluster.named("w1"), TALOS)
    await until(lambda: len(cluster.events("proven", "w1")) == 2, "the node to be ready")
    assert await unschedulable(cluster, "w1")
    assert len(cluster.events("uncordoned", "w1")) == 1


async def test_upgrade_without_kubernetes_api_keeps_old_version(cluster: Lab) -> None:
    machine, boots = cluster.named("w1"), len(cluster.events("boot", "w1"))
    session = cluster.named("cp1").session
    assert session and isinstance(session.kubeapi, KubeApi)
    session.kubeapi.close()
    response = await cluster.call(machine, "MachineService/Upgrade", UpgradeRequest(image=NEXT))
    assert response.messages[0].ack
    await until(lambda: len(cluster.events("boot", "w1")) > boots, "the reboot")
    assert cluster.events("fatal", "w1")[-1]["why"] == "the node was not cordoned within a minute"
    assert machine.version == TALOS
