"""Each check at the end of an update can fail it, and so keeps Pulumi from its deletions."""

from operator import attrgetter
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.nodes.guards import ObstacleCheck
from talos_stacks.components.update import machines

from talos_stacks.clients.talos import NotReady
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import load
from tests.components.rollout.support import CREDENTIALS
from tests.e2e.support.small import small_cluster

TOPOLOGY = load(small_cluster("proxmox") | {"waivers": [{"check": "cni-change", "reason": "planned"}]})


@pytest.fixture
async def update(hooks_without_engine, monkeypatch):
    """An update of a running cluster that switches its CNI, and retires the node `old`."""
    pulumi.runtime.settings.reset_options("project", "stack")
    update = AsyncMock(**{"module.obstacles.return_value": [], "record.finish.return_value": "finished"})
    update.obstacles = ObstacleCheck(update.module, None)
    monkeypatch.setattr(machines, "CniSwitch", lambda *_: update.switch)
    monkeypatch.setattr(pulumi.Output, "from_input", lambda coroutine: coroutine)
    return update


async def finish(update, *, has_failed=False):
    deployed = DeployedState(is_bootstrapped=True)
    change = SimpleNamespace(plan=SimpleNamespace(topology=TOPOLOGY), deployed=deployed, dropped_machines={"old"})
    credentials = Mock(future=AsyncMock(return_value=CREDENTIALS))
    shared = SimpleNamespace(credentials=credentials, update=update.record, obstacles=update.obstacles, owed_hooks=None)
    kubeconfig = Mock(future=AsyncMock(return_value=None if has_failed else "kubeconfig"))
    return await machines.finish_update(change, shared, update.rollout, kubeconfig)


@pytest.mark.parametrize(
    "check",
    [
        "rollout.probe.gates",
        "rollout.remove_leftover_cordons",
        "rollout.check_no_node_reverted",
        "rollout.report_faults",
        "rollout.wait_for_successors",
        "rollout.workload.finish",
        "rollout.time_limit.before_removals",
        "rollout.check_retirements",
        "switch.finish_update",
    ],
)
async def test_failed_check_fails_the_update(update, check):
    assert await finish(update) == "finished"
    attrgetter(check)(update).side_effect = pulumi.RunError(check)
    with pytest.raises(pulumi.RunError, match=check):
        await finish(update)


async def test_update_that_has_continued_after_an_error_awaits_no_successor_and_ends_no_switch(update):
    update.rollout.wait_for_successors.side_effect = update.switch.finish_update.side_effect = NotReady(
        "w1", "", "", ""
    )
    await finish(update, has_failed=True)
    assert update.record.finish.await_args.kwargs == {"has_failed": True}
    update.rollout.remove_leftover_cordons.assert_awaited_once_with(is_early=True)


async def test_obstacle_that_has_appeared_during_the_rollout_keeps_the_machine(update):
    update.module.obstacles.return_value = ["is locked by a backup"]
    with pytest.raises(pulumi.RunError, match="old is locked by a backup"):
        await finish(update)


async def test_change_that_the_platform_does_not_show_fails_its_node(update):
    update.module.unconfirmed_change.side_effect = ["", "still has its old memory"]
    await update.obstacles.confirm_update("w1")
    with pytest.raises(pulumi.RunError, match="w1: still has its old memory"):
        await update.obstacles.confirm_update("w1")
