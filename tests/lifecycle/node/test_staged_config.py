"""A configuration that only a boot takes into use: staged, and rebooted without pods, whatever cuts the way short."""

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from functools import partial
from types import SimpleNamespace
from typing import Any, cast

import pulumi
import pytest
import yaml

from components.rollout import health
from components.rollout.hooks import Rollout
from talos_stacks.clients.talos import NotReady, TalosError
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.lifecycle.node.staged_config import configure, let_pods_come
from talos_stacks.simulator.machine.services import status
from talos_stacks.topology import load
from tests.e2e.support.rehearsal import CHECKOUT
from tests.lifecycle.talos_upgrade.test_run import PLANES, SCHEMATIC, Way
from tests.simulator.machine.lab import Lab, at_rest, until

pytestmark = pytest.mark.asyncio(loop_scope="module")


@pytest.fixture(autouse=True)
def without_an_engine(monkeypatch: pytest.MonkeyPatch) -> None:
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    monkeypatch.setattr(health, "QUICK_PROBE", Patience(timeout=0.5))


def changed(way: Way, value: str) -> str:
    """The configuration of the machine, with another environment."""
    role = "worker" if way.machine.name == "w1" else "controlplane"
    return way.lab.configuration(way.machine.name, role, f"machine: {{env: {{WHO: {value}}}}}\n", vip=True)


def runs(way: Way, value: str) -> bool:
    session = way.machine.session
    return session is not None and f"WHO: {value}" in str(session.text)


@pytest.mark.parametrize("name", ["w1", "cp2"])
async def test_it_is_there_after_one_reboot_and_nothing_is_left_behind(cluster: Lab, name: str) -> None:
    way = Way(cluster, name)
    is_back = await may_be_applied(way, changed(way, "one"))
    assert runs(way, "one")
    assert way.happened("reboot") == 1
    assert await way.left_on_the_node() == []
    await is_back()


async def test_a_run_that_was_cut_short_leaves_a_cordon_that_the_next_one_takes_back(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    task = asyncio.create_task(configure(way.release, changed(way, "two"), way.lab.credentials(), way.said.append))
    await until(lambda: way.happened("reboot"), "the reboot")
    task.cancel()
    with contextlib.suppress(asyncio.CancelledError):
        await task
    await until(lambda: way.happened("kubelet-joined"), "it is back")
    assert "unschedulable" in await way.left_on_the_node()
    assert await let_pods_come(way.release, way.lab.credentials(), Patience())
    assert await way.left_on_the_node() == []
    assert runs(way, "two")


async def test_a_disk_that_is_full_leaves_the_machine_and_its_node_as_they_were(cluster: Lab) -> None:
    way = Way(cluster, "w1")
    cluster.faults.set("w1", "full-disk")
    with pytest.raises(TalosError, match="no space left on device"):
        await configure(way.release, changed(way, "three"), way.lab.credentials(), way.said.append)
    cluster.faults.clear("w1")
    assert not way.happened("reboot") and not runs(way, "three")
    assert await way.left_on_the_node() == []


async def may_be_applied(way: Way, text: str, timeout: int = 600) -> Callable[[], Awaitable[None]]:
    """Wait at the gate that a run has before it gives a machine its configuration; return the gate after that."""
    lab, names = way.lab, (*PLANES, "w1")
    raw = yaml.safe_load((CHECKOUT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"]
    raw["network"] |= {"nodes": f"{lab.network}.0/24", "vip": lab.vip}
    raw["rollout"] = {"timeout": timeout}
    disk = raw["nodes"][0]["installDisk"]
    raw["nodes"] = [
        {"name": name, "role": "controlplane" if name in PLANES else "worker", "installDisk": disk}
        | {"address": lab.named(name).hardware.address}
        for name in names
    ]
    rollout = Rollout(load(raw), dict.fromkeys(names, SCHEMATIC), pulumi.Output.from_input(way.lab.credentials()))
    gates = rollout.configuration_gates(pulumi.ResourceHook("told", lambda _: None))
    args: Any = SimpleNamespace(name=way.machine.name, new_inputs={"machineConfigurationInput": text})
    await cast(Any, gates.before_update)[-1](args)
    return partial(cast(Any, gates.after_update)[-1], args)


async def test_one_after_which_the_machine_is_sick_gets_on_record_and_leaves_no_cordon(cluster: Lab) -> None:
    """The gate lets the apply follow, so that taking the patch back is a change again."""
    way = Way(cluster, "w1")
    gate = asyncio.create_task(may_be_applied(way, changed(way, "wrong")))
    with cluster.clock.held():
        await until(lambda: way.machine.session and way.machine.session.stage == "rebooting", "its way down")
        cluster.faults.set("w1", "hangs", stage=1)
    await gate
    assert runs(way, "wrong") and not at_rest(way.machine) and await way.left_on_the_node() == []
    cluster.faults.clear("w1")
    await until(lambda: at_rest(way.machine), "it is back")


async def test_a_node_that_was_ready_before_has_to_be_so_again_before_the_next_one_changes(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    way = Way(cluster, "w1")
    await until(lambda: way.machine.session and not status.unmet(way.machine.session), "it is ready")
    with monkeypatch.context() as patch:
        patch.setattr(
            "talos_stacks.simulator.machine.services.kubelet.servers", lambda _: []
        )  # as behind a wrong proxy
        is_back = await may_be_applied(way, changed(way, "cut-off"), timeout=10)
        with pytest.raises(NotReady, match=r"for it to run and be ready; last seen: it is running \(nodeReady"):
            await is_back()
    await until(lambda: way.happened("kubelet-joined"), "it is back")


async def test_the_next_run_waits_for_a_machine_that_still_goes_down_and_lets_pods_come(
    cluster: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    way, said = Way(cluster, "w1"), list[str]()
    monkeypatch.setattr(pulumi.log, "info", said.append)
    text = changed(way, "four")
    task = asyncio.create_task(configure(way.release, text, way.lab.credentials(), way.said.append))
    with cluster.clock.held():
        await until(lambda: way.machine.session and way.machine.session.stage == "rebooting", "its way down")
        task.cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await task
        again = asyncio.create_task(may_be_applied(way, text))
        await until(lambda: again.done() or any("it to be back from" in line for line in said), "the gate")
    await again
    assert runs(way, "four") and way.happened("reboot") == 1
    assert await way.left_on_the_node() == []
