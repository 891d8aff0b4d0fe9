"""Removing nodes from a simulated cluster: workers, healthy and dead control planes, and interrupted removals."""

from collections.abc import Callable
from typing import Any

import pytest

from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin import refresh
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node_removal.run import remove_old_name
from talos_stacks.simulator.machine.etcd_client import EtcdError
from talos_stacks.simulator.machine.services.etcd import Etcd
from tests.lifecycle.node_removal.support import Removal
from tests.lifecycle.stuck import stuck_on
from tests.simulator.machine.lab import Lab, until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]


@pytest.mark.parametrize(("name", "order"), [("w1", ["reset"]), ("cp3", ["reset", "etcd-left"])])
async def test_node_is_removed_in_safe_order_into_maintenance_mode(cluster: Lab, name: str, order: list[str]) -> None:
    """The API server stops first, so a load balancer that checks /readyz never routes to one without etcd."""
    removal = Removal(cluster, name)
    serves = removal.api_server_state_at("etcd-left")
    await removal.run()
    assert removal.order() == order and not any(serves)
    assert removal.machine.session and removal.machine.session.stage == "maintenance"
    assert not await removal.has_node()
    assert await refresh.membership(removal.membership, removal.lab.credentials()) == {"stage": "maintenance"}
    await removal.rejoin()
    assert await refresh.membership(removal.membership, removal.lab.credentials()) == {}


@pytest.mark.parametrize("event", ["etcd-left", "reset", "boot"])
async def test_interrupted_removal_resumes(cluster: Lab, event: str) -> None:
    removal = Removal(cluster, "cp2")
    await removal.interrupt_at(event)
    await removal.run()
    assert len(removal.events("etcd-left")) == 1
    assert not await removal.has_node()
    await removal.rejoin()


async def test_interrupted_calls_do_not_fail_the_removal(cluster: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    lost = []

    def cut_once(name: str) -> Callable[..., Any]:
        call = getattr(Client, name)

        async def cut(client: Client, *arguments: Any, **options: Any) -> Any:
            if name not in lost:
                lost.append(name)
                raise TalosError("cp3", Code.UNAVAILABLE, "it closed the connection during the call")
            return await call(client, *arguments, **options)

        return cut

    for name in ("forfeit_leadership", "reset"):
        monkeypatch.setattr(Client, name, cut_once(name))
    removal = Removal(cluster, "cp3")
    await removal.run()
    assert lost == ["forfeit_leadership", "reset"] and len(removal.events("reset")) == 1
    assert not await removal.has_node()
    monkeypatch.undo()
    await removal.rejoin()


@pytest.mark.parametrize("is_removed", [False, True])
async def test_reset_is_retried_if_etcd_was_busy(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch, is_removed: bool
) -> None:
    """This includes the case in which etcd did remove the member, and only its response was late."""
    leave, attempts = Etcd.leave, list[Etcd]()

    async def busy_once(etcd: Etcd) -> None:
        attempts.append(etcd)
        if len(attempts) == 1:
            if is_removed:
                await leave(etcd)
            raise EtcdError("etcdserver: request timed out")
        await leave(etcd)

    monkeypatch.setattr(Etcd, "leave", busy_once)
    removal = Removal(cluster, "cp3")
    await removal.run()
    assert removal.events("etcd-left") and len(removal.events("reset")) == 2 and not await removal.has_node()
    await removal.rejoin()


async def test_control_plane_that_cannot_leave_etcd_keeps_its_data(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def fail_to_leave(_: Etcd) -> None:
        raise EtcdError("etcdserver: unhealthy cluster")

    monkeypatch.setattr(Etcd, "leave", fail_to_leave)
    removal = Removal(cluster, "cp3")
    with pytest.raises(
        OperationError, match=r"cp3 \(.*\): the reset failed, and the node rebooted with its machine config"
    ):
        await removal.run()
    monkeypatch.undo()
    node = await removal.node()
    assert not removal.events("etcd-left") and node and not node["spec"].get("unschedulable")
    await removal.run()
    assert not await removal.has_node()
    await removal.rejoin()


async def test_renamed_machine_only_loses_its_old_node(cluster: Lab) -> None:
    removal = Removal(cluster, "w1")
    await remove_old_name(removal.membership, removal.lab.credentials(), removal.messages.append)
    assert await removal.has_node(), "the machine has no Node under another name yet"
    joined = len(cluster.events("kubelet-joined", "w1"))
    named = cluster.configuration("w1", "worker", vip=True).replace("hostname: w1", "hostname: w2")
    await cluster.apply(removal.machine, named)
    await until(lambda: len(cluster.events("kubelet-joined", "w1")) > joined, "the new Node to register")
    await remove_old_name(removal.membership, removal.lab.credentials(), removal.messages.append)
    assert not await removal.has_node() and not removal.events("reset") and not removal.events("reboot")
    await cluster.apply(removal.machine, cluster.configuration("w1", "worker", vip=True))
    await until(lambda: len(cluster.events("kubelet-joined", "w1")) > joined + 1, "the Node to register")


async def test_dead_worker_is_reported_and_its_node_deleted(cluster: Lab) -> None:
    removal = Removal(cluster, "w1", timeout=8.0)
    await removal.machine.power_off()
    await removal.run()
    assert sum("treating the machine as dead" in line for line in removal.messages) == 1
    assert not removal.events("reset") and not await removal.has_node()
    cluster.named("w1").wipe()
    await removal.machine.power_on()
    await removal.rejoin()


async def test_dead_control_plane_blocks_other_removals_until_removed(cluster: Lab) -> None:
    removal = Removal(cluster, "cp3", timeout=16.0)
    await removal.machine.power_off()
    other = Removal(cluster, "cp2", timeout=6.0)
    with stuck_on("cp3 is not up"), pytest.raises(OperationError, match="cp3"):
        await other.run()
    assert not other.events("etcd-left") and not other.events("reset")
    await removal.run()
    assert len(removal.events("etcd-left")) == 1 and not await removal.has_node()
    cluster.named("cp3").wipe()
    await removal.machine.power_on()
    await removal.rejoin()


async def test_unreachable_machine_with_ready_node_is_not_dead(cluster: Lab) -> None:
    removal = Removal(cluster, "w1", timeout=6.0)
    cluster.faults.set("w1", "refuse")
    try:
        with pytest.raises(OperationError, match="Kubernetes reports its Node as ready"):
            await removal.run()
        credentials = removal.lab.credentials()
        answer = await refresh.membership(removal.membership, credentials, wait_options=WaitOptions(timeout=6))
        assert isinstance(answer, Unknown)
    finally:
        cluster.faults.clear("w1", "refuse")
    assert await removal.has_node()
