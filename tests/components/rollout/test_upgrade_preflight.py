"""What comes before the first upgrade of a run, without machines: what they say is answered by the test."""

from typing import Any
from unittest.mock import AsyncMock

import pytest

from components.rollout import upgrade_preflight as before_upgrade
from components.rollout.upgrade_preflight import BeforeUpgrade
from talos_stacks.clients.talos import Credentials, NotReady
from talos_stacks.clients.talos.polling import Patience
from talos_stacks.clients.talos.quorum import Decision
from tests.components.rollout.test_hooks import stack

PLANES = ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03")


class Machines:
    """None runs what is wanted; etcd can spare the control planes in ``spared``."""

    def __init__(self, patch: pytest.MonkeyPatch, *spared: str) -> None:
        self.done: list[str] = []
        self._spared = spared
        patch.setattr(before_upgrade, "etcd", self)
        patch.setattr(before_upgrade, "pulled", self.pulled)
        patch.setattr(before_upgrade, "keep_snapshot", self.keep_snapshot)
        self.half_way: set[str] = set()
        patch.setattr(
            "talos_stacks.lifecycle.talos_upgrade.interrupted.unfinished", AsyncMock(return_value=self.half_way)
        )

    async def pulled(self, topology: Any, *_: Any) -> dict[str, bool]:
        return {node.name: False for node in topology.nodes}

    async def wait_until_it_may(self, step: Any, machine: Any, *_: Any, **options: Any) -> Decision:
        if machine.name not in self._spared:
            raise NotReady(machine.name, "a majority of etcd that lets it go down", "2 voters", "add a third")
        return Decision(True, "3 voters")

    async def keep_snapshot(self, *_: Any, before: str) -> None:
        self.done.append(f"a snapshot before the {before}")


async def upgrade(drain: int = 0) -> list[str]:
    topology = stack(rollout={"drain": {"timeout": drain}})

    async def credentials() -> Credentials:
        return Credentials(b"", b"", b"")

    return await BeforeUpgrade(topology, topology.controlplanes, {}, credentials, Patience()).done()


async def test_nothing_begins_where_etcd_can_spare_no_control_plane(monkeypatch: pytest.MonkeyPatch) -> None:
    machines = Machines(monkeypatch)
    with pytest.raises(NotReady, match=r"lab-controlplane-0\d: waited 0 s for a majority of etcd .*; add a third"):
        await upgrade()
    assert machines.done == []


async def test_it_begins_where_one_may_go_whose_upgrade_may_be_what_the_others_wait_for(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    machines = Machines(monkeypatch, PLANES[2])
    await upgrade()
    assert machines.done == ["a snapshot before the upgrade"]


async def test_a_budget_that_a_killed_run_has_used_up_does_not_keep_the_next_from_going_on(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    machines, used_up = Machines(monkeypatch, *PLANES), NotReady("it", "budgets", "default/db", "add replicas")
    monkeypatch.setattr(
        "talos_stacks.lifecycle.talos_upgrade.disruption_budgets.wait_until_pods_may_go", AsyncMock(side_effect=used_up)
    )
    with pytest.raises(NotReady, match="default/db"):
        await upgrade(drain=5)
    machines.half_way.add("127.0.10.22")
    assert await upgrade(drain=5) == ["lab-worker-02"]
