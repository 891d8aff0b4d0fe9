"""Turns of a rollout, without an engine: hooks called by hand, health answered by the test."""

import asyncio
import re
from collections.abc import Awaitable, Callable
from contextlib import nullcontext
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast
from unittest.mock import AsyncMock

import pulumi
import pytest
import yaml

from components.rollout import hooks as rollout
from components.rollout import scheduler as turns
from components.rollout.hooks import Rollout
from components.rollout.scheduler import RolloutStopped
from components.state.deployed import Applied, Record
from talos_stacks.clients.talos import Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos import polling as waiting
from talos_stacks.clients.talos.conditions import WORKER
from talos_stacks.clients.talos.quorum import Decision
from talos_stacks.lifecycle.node.quorum_lock import spare_vote
from talos_stacks.topology import Topology, load
from tests.e2e.support.rehearsal import CHECKOUT
from tests.topology.stacks import valid

Hook = Callable[[Any], Awaitable[None]]


class Health:
    """Says that machines are healthy, unless ``lost`` names them; ``back`` lets those that change come back.

    ``asked`` are the control planes that were to go down; those in ``needed`` may not.
    """

    def __init__(self) -> None:
        self.lost: set[str] = set()
        self.ill: set[str] = set()
        self.slow: set[str] = set()
        self.needed: set[str] = set()
        self.asked: list[str] = []
        self.stood_by: list[str] = []
        self.waited_for: list[str] = []
        self.back = asyncio.Event()
        self.living: bool | None = True

    async def existence(self, planes: Any, credentials: Any, *, patience: Any) -> Any:
        return SimpleNamespace(yes=self.living)

    async def wait_until_it_may(self, step: Any, machine: Any, *args: Any, **options: Any) -> Decision:
        self.asked.append(machine.name)
        if machine.name in self.needed:
            raise NotReady(machine.name, "a majority", "2 voters", "add a third")
        return Decision(True, "3 voters")

    async def wait_others(self, machine: Any, planes: Any, credentials: Any, **options: Any) -> None:
        self.stood_by.append(machine.name)

    async def not_ready(self, wanted: Any, credentials: Any, *, patience: Any) -> frozenset[str]:
        late = self.ill | self.slow if patience is turns.LOOK else self.ill
        return frozenset(machine.name for machine, _ in wanted if machine.name in late)

    async def wait_member(self, machine: Any, planes: Any, credentials: Any, **options: Any) -> None:
        await self._wait(machine)

    async def wait(self, wanted: Any, credentials: Any, *, patience: Any) -> None:
        for machine, conditions in wanted:
            if conditions is WORKER:
                await self._wait(machine)
            else:
                self.waited_for.append(machine.name)

    async def wait_for_answer(self, machine: Any, credentials: Any, *, patience: Any) -> bool:
        return False

    async def _wait(self, machine: Any) -> None:
        await self.back.wait()
        if machine.name in self.lost:
            raise NotReady(machine.name, "etcd to be healthy", "etcd is Failed", "look at it")


@pytest.fixture
async def health(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Health:
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # all clusters here have one CA, and would share a lock
    for kind in ("resource", "error"):  # there is no engine to take them
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    found = Health()
    for module in (rollout, turns):
        monkeypatch.setattr(module, "etcd", found)
    monkeypatch.setattr(rollout, "wait_for_answer", found.wait_for_answer)
    for name in ("wait", "wait_others", "wait_member", "not_ready"):
        monkeypatch.setattr(turns, name, getattr(found, name))
    return found


def stack(**changes: Any) -> Topology:
    raw = yaml.safe_load((CHECKOUT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"]
    return load(raw | changes)


def only(hooks: Any) -> Hook:
    """Return the one hook of a list."""
    (hook,) = hooks
    return cast(Hook, hook)


class Change:
    """A change of one machine as the engine makes it: the hook before, the step, the hook after."""

    def __init__(self, rollout: Rollout, topology: Topology, node: str) -> None:
        gates = rollout.machine_gates
        self._args = SimpleNamespace(name=node)
        self._before, self._after = only(gates.before_update), only(gates.after_update)
        self.began = asyncio.Event()

    async def begin(self) -> None:
        await self._before(self._args)
        self.began.set()

    async def end(self) -> None:
        await self._after(self._args)

    async def run(self) -> None:
        await self.begin()
        await self.end()


def changes(topology: Topology, *nodes: str) -> list[Change]:
    pulumi.runtime.settings.reset_options()
    credentials = pulumi.Output.from_input(Credentials(b"", b"", b""))
    common = Rollout(topology, {}, credentials)
    return [Change(common, topology, node) for node in nodes]


async def settle() -> None:
    """Let every task run until it waits for something that the test decides."""
    for _ in range(50):
        await asyncio.sleep(0)


@pytest.mark.parametrize(("at_once", "looks"), [(2, 1), (1, 2)])
async def test_control_planes_are_looked_at_anew_for_each_batch(health: Health, at_once: int, looks: int) -> None:
    health.back.set()
    workers = changes(stack(rollout={"workersAtOnce": at_once}), "lab-worker-01", "lab-worker-02")
    await asyncio.gather(*(change.run() for change in workers))
    assert len(health.stood_by) == looks


@pytest.mark.parametrize(("fresh", "looks"), [(1000, 1), (-1, 2)])
async def test_a_worker_that_is_late_for_its_batch_shares_a_look_that_is_fresh(
    health: Health, monkeypatch: pytest.MonkeyPatch, fresh: float, looks: int
) -> None:
    monkeypatch.setattr(turns, "_FRESH", fresh)
    for change in changes(stack(rollout={"workersAtOnce": 2}), "lab-worker-01", "lab-worker-02"):
        await change.begin()
    assert len(health.stood_by) == looks


async def test_one_control_plane_has_the_turn_at_a_time(health: Health) -> None:
    planes = changes(stack(), "lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03")
    tasks = [asyncio.create_task(change.run()) for change in planes]
    await settle()
    assert [change.began.is_set() for change in planes].count(True) == 1
    health.back.set()
    await asyncio.gather(*tasks)
    assert all(change.began.is_set() for change in planes)


@pytest.mark.parametrize("at_once", [1, 2])
async def test_as_many_workers_change_at_once_as_the_stack_says(health: Health, at_once: int) -> None:
    workers = changes(stack(rollout={"workersAtOnce": at_once}), "lab-worker-01", "lab-worker-02")
    tasks = [asyncio.create_task(change.run()) for change in workers]
    await settle()
    assert [change.began.is_set() for change in workers].count(True) == at_once
    health.back.set()
    await asyncio.gather(*tasks)


async def test_a_machine_that_does_not_come_back_keeps_the_others_as_they_are(health: Health) -> None:
    health.lost.add("lab-controlplane-01")
    first, second, worker = changes(stack(), "lab-controlplane-01", "lab-controlplane-02", "lab-worker-01")
    lost = asyncio.create_task(first.run())
    await settle()
    waiting = asyncio.create_task(second.run())
    await settle()
    health.back.set()
    with pytest.raises(NotReady, match="lab-controlplane-01"):
        await lost
    for change in (waiting, asyncio.create_task(worker.run())):
        with pytest.raises(RolloutStopped, match=r"was left as it was, because lab-controlplane-01 failed"):
            await change
    assert not second.began.is_set() and not worker.began.is_set()


async def test_a_sick_control_plane_has_the_first_turn_because_its_change_may_mend_it(health: Health) -> None:
    health.ill.add("lab-controlplane-03")
    first, second, sick = changes(stack(), *(f"lab-controlplane-0{number}" for number in (1, 2, 3)))
    tasks = [asyncio.create_task(change.run()) for change in (first, second)]
    await settle()
    assert not first.began.is_set() and not second.began.is_set()
    tasks.append(asyncio.create_task(sick.run()))
    await settle()
    assert sick.began.is_set() and not first.began.is_set() and not second.began.is_set()
    health.back.set()
    await asyncio.gather(*tasks)


async def test_a_control_plane_that_is_only_slow_waits_for_the_health_of_the_others(health: Health) -> None:
    health.slow.add("lab-controlplane-01")
    health.back.set()
    (change,) = changes(stack(), "lab-controlplane-01")
    await change.run()
    assert health.stood_by == ["lab-controlplane-01"]


async def test_a_sick_machine_that_has_no_change_is_not_waited_for_long(
    health: Health, monkeypatch: pytest.MonkeyPatch
) -> None:
    timeouts = []

    async def expire(awaitable, timeout):
        awaitable.close()
        timeouts.append(timeout)
        raise TimeoutError

    monkeypatch.setattr(asyncio, "wait_for", expire)
    health.ill.add("lab-controlplane-03")
    health.back.set()
    topology = stack()
    (change,) = changes(topology, "lab-controlplane-01")
    async with asyncio.timeout(60):  # a hang fails here, not at the timeout of the suite
        await change.run()
    assert timeouts == [turns.LATE] and topology.rollout.timeout > turns.LATE
    assert health.stood_by == ["lab-controlplane-01"]


async def test_a_healthy_worker_waits_for_the_sick_and_a_sick_one_for_no_worker(health: Health) -> None:
    health.ill.add("lab-worker-02")
    healthy, sick = changes(stack(), "lab-worker-01", "lab-worker-02")
    health.back.set()
    task = asyncio.create_task(healthy.run())
    await sick.run()
    assert health.waited_for == []
    await task
    assert health.waited_for == ["lab-worker-02"]


async def test_a_worker_that_falls_sick_while_images_are_pulled_holds_the_upgrade_of_another_up(
    health: Health, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(turns, "LATE", 0)
    for step in ("half_way", "done"):
        monkeypatch.setattr(f"components.rollout.upgrade_preflight.BeforeUpgrade.{step}", AsyncMock(return_value=[]))
    found = Rollout(stack(), {}, pulumi.Output.from_input(Credentials(b"", b"", b"")))
    await found.let_the_sick_go_first(stack().node("lab-worker-01"), upgrade=True)
    health.ill.add("lab-worker-02")
    await only(found.release_gates.before_update)(SimpleNamespace(name="lab-worker-01"))
    assert health.waited_for == ["lab-worker-02"]


async def test_a_machine_that_the_quorum_needs_does_not_change_and_stops_the_others(health: Health) -> None:
    health.needed.add("lab-controlplane-01")
    health.back.set()
    first, second, worker = changes(stack(), "lab-controlplane-01", "lab-controlplane-02", "lab-worker-01")
    with pytest.raises(NotReady, match="2 voters; add a third"):
        await first.run()
    for change in (second, worker):
        with pytest.raises(RolloutStopped):
            await change.run()
    assert not any(change.began.is_set() for change in (first, second, worker))


async def test_while_the_provider_changes_a_machine_that_is_said_again_and_again(
    health: Health, monkeypatch: pytest.MonkeyPatch
) -> None:
    said: asyncio.Queue[str] = asyncio.Queue()
    monkeypatch.setattr(waiting, "SAY_EVERY", 0.01)
    monkeypatch.setattr(pulumi.log, "info", said.put_nowait)
    health.back.set()
    (worker,) = changes(stack(), "lab-worker-02")
    await worker.begin()
    for _ in range(2):
        assert re.match(r"lab-worker-02 .*: still waiting for the provider to change it after 0 s", await said.get())


async def test_only_control_planes_are_asked_for_their_vote(health: Health) -> None:
    health.back.set()
    for change in changes(stack(), "lab-worker-01", "lab-controlplane-01"):
        await change.run()
    assert health.asked == ["lab-controlplane-01"]


@pytest.mark.parametrize(("needed", "stands_by"), [(False, []), (True, ["lab-controlplane-03"])])
async def test_a_sick_control_plane_waits_for_the_health_of_others_only_where_its_vote_is_needed(
    health: Health, needed: bool, stands_by: list[str]
) -> None:
    health.ill.add("lab-controlplane-03")
    health.needed |= {"lab-controlplane-03"} if needed else set()
    health.back.set()
    (sick,) = changes(stack(), "lab-controlplane-03")
    if needed:
        with pytest.raises(NotReady):
            await sick.run()
    else:
        await sick.run()
    assert health.stood_by == stands_by


@pytest.mark.parametrize("joined", [[], ["worker-1"]])
async def test_a_move_from_kubeadm_waits_only_for_sick_workers_that_have_joined(
    health: Health, monkeypatch: pytest.MonkeyPatch, joined: list[str]
) -> None:
    monkeypatch.setattr(turns, "LATE", 0)
    health.ill.add("worker-1")
    new = {"name": "worker-2", "role": "worker", "address": "192.168.1.132", "installDisk": {"serial": "W2"}}
    topology = load(valid("kubeadm", lambda raw: raw["nodes"].append(new)))
    record = Record(nodes={name: Applied(f"urn::{name}", "", "") for name in joined})
    moving = Rollout(topology, {}, pulumi.Output.from_input(Credentials(b"", b"", b"")), record=record)
    await Change(moving, topology, "worker-2").begin()
    assert health.waited_for == joined


@pytest.mark.parametrize("living", [False, None])
async def test_the_first_configuration_of_a_machine_waits_for_nobody_before_the_cluster_lives(
    health: Health, living: bool | None
) -> None:
    health.living = living
    topology = stack()
    rollout = Rollout(topology, {}, pulumi.Output.from_input(Credentials(b"", b"", b"")))
    gates = rollout.configuration_gates(pulumi.ResourceHook("told", lambda _: None))
    for node in topology.nodes:
        for hooks in (gates.before_create, gates.after_create):
            await only(hooks)(SimpleNamespace(name=node.name))


@pytest.mark.parametrize(("living", "free"), [(False, True), (None, False), (True, False)])
async def test_a_change_waits_unless_the_cluster_surely_does_not_live(
    health: Health, living: bool | None, free: bool
) -> None:
    health.living = living
    planes = changes(stack(), "lab-controlplane-01", "lab-controlplane-02")
    tasks = [asyncio.create_task(change.run()) for change in planes]
    await settle()
    assert all(task.done() for task in tasks) is free
    health.back.set()
    await asyncio.gather(*tasks)


APPLIED = "machine:\n    install:\n        image: installer:v1\n"
UPGRADED, EDIT = APPLIED.replace("v1", "v2"), "    env: {A: b}\n"


@pytest.mark.parametrize(
    ("running", "wanted", "is_gated"),
    [
        (APPLIED, UPGRADED, False),
        (APPLIED, UPGRADED + EDIT, True),
        (APPLIED + EDIT, UPGRADED, True),
        (TalosError("it", Code.UNAVAILABLE, "no answer"), UPGRADED, True),
    ],
)
async def test_only_the_name_of_another_installer_passes_without_a_turn(
    health: Health, monkeypatch: pytest.MonkeyPatch, running: object, wanted: str, is_gated: bool
) -> None:
    client = SimpleNamespace(machine_configuration=AsyncMock(side_effect=[running] * 2), apply=AsyncMock())
    monkeypatch.setattr("talos_stacks.clients.talos.pool.Fleet.client", AsyncMock(return_value=client))
    name, credentials = "lab-controlplane-01", pulumi.Output.from_input(Credentials(b"", b"", b""))
    record = Record({name: Applied(name, "127.0.10.11", APPLIED)})
    common = Rollout(stack(rollout={"applyMode": "no_reboot"}), {}, credentials, record=record)
    gates: Any = common.configuration_gates(cast(Any, None))
    await gates.before_update[-1](SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": wanted}))
    assert health.stood_by == ([name] if is_gated else [])


NOBODY = Credentials(b"", b"", b"")


@pytest.mark.parametrize(("runs", "is_refused"), [("v1.35.1", False), ("v1.35.2", False), ("v1.36.0", True)])
async def test_an_apply_does_not_take_back_what_somebody_has_upgraded(
    health: Health, monkeypatch: pytest.MonkeyPatch, runs: str, is_refused: bool
) -> None:
    text, name = "machine:\n    kubelet:\n        image: kubelet:{}\n".format, "lab-worker-01"
    client = SimpleNamespace(machine_configuration=AsyncMock(return_value=text(runs)), apply=AsyncMock())
    monkeypatch.setattr("talos_stacks.clients.talos.pool.Fleet.client", AsyncMock(return_value=client))
    record = Record({name: Applied(name, "127.0.10.21", text("v1.35.1"))})
    common = Rollout(stack(rollout={"applyMode": "no_reboot"}), {}, pulumi.Output.from_input(NOBODY), record=record)
    gates: Any = common.configuration_gates(cast(Any, None))
    change = SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": text("v1.35.2") + EDIT})
    with pytest.raises(pulumi.RunError, match="has another image of kubelet") if is_refused else nullcontext():
        await gates.before_update[-1](change)


async def test_no_control_plane_leaves_while_the_platform_reboots_another(health: Health) -> None:
    leaves = partial(spare_vote, stack().controlplanes[1], NOBODY, waiting.Patience(timeout=0.1))
    (change,) = changes(stack(), "lab-controlplane-01")
    async with leaves():
        begun = asyncio.create_task(change.begin())
        await settle()
        assert health.asked == []
    await begun
    with pytest.raises(NotReady, match="another control plane is about to go down"):
        async with leaves():
            pass
    health.back.set()
    await change.end()
    async with leaves():
        pass


def taking_turns() -> turns.Turns:
    return turns.Turns(stack(), (), AsyncMock(return_value=NOBODY), waiting.Patience(), ())


async def test_who_waits_for_a_vote_gives_way_to_the_control_plane_that_brings_it(health: Health) -> None:
    order, (first, second, _) = taking_turns(), stack().controlplanes

    async def spared(_: object) -> None:
        await health.back.wait()

    waits = asyncio.create_task(order.begin(first, spared=spared))
    await settle()
    await asyncio.wait_for(order.begin(second, joins=True), 60)
    health.back.set()
    await order.finish(second)
    await waits


async def test_the_machine_that_a_killed_run_has_emptied_goes_first(health: Health) -> None:
    order, (other, emptied) = taking_turns(), stack().workers
    waits = asyncio.create_task(order.begin(other, unfinished=[emptied.name]))
    await settle()
    assert not waits.done()
    await order.begin(emptied, unfinished=[emptied.name])
    order.end(emptied)
    await waits
