"""The Nodes that the stack does not list: a rotation does not cut them off unasked, and no update changes them."""

from copy import deepcopy
from dataclasses import replace
from unittest.mock import AsyncMock

import pulumi
import pytest
from talos_stacks.components.update import checks, other_nodes

from talos_stacks.topology import Waiver
from talos_stacks.topology.settings import Rotations
from tests.clients.kubernetes.server import node
from tests.components.mocked import registered
from tests.components.rollout.memory_updates import Commit
from tests.examples import lab_cluster

pytestmark = pytest.mark.slow


@pytest.fixture
def stack_with_other_node(deploy):
    stack = deploy(Commit())
    stack.memory.kubernetes.nodes["scaled"] = node("scaled", "192.0.2.200")
    return stack


@pytest.fixture
def warnings_before(stack_with_other_node, plan, monkeypatch):
    """A function that checks the rotation of a secret, and returns the warnings."""
    monkeypatch.setattr(other_nodes, "is_part_of_update", lambda: True)
    monkeypatch.setattr(other_nodes, "admin_candidates", lambda _: [stack_with_other_node.memory.credentials])
    monkeypatch.setattr(other_nodes, "validation_error", lambda errors: pulumi.RunError("\n".join(map(str, errors))))

    async def run(kind, waived="", has_begun=False):
        monkeypatch.setattr("pulumi.log.warn", (lines := []).append)
        topology = plan(Commit()).topology
        secrets = topology.secrets.model_copy(update={"rotations": Rotations(**{kind: 1})})
        waivers = (Waiver(check=waived, reason="they are replaced"),) if waived else ()
        state = replace(stack_with_other_node.state, started_rotations={kind: int(has_begun)})
        await other_nodes.check_unlisted_nodes(
            topology.model_copy(update={"secrets": secrets, "waivers": waivers}), state
        )
        return lines

    return run


@pytest.mark.parametrize(("kind", "effect"), [("kubernetes", "kubelets lose"), ("talos", "Talos API")])
async def test_rotation_cuts_off_a_ready_node_only_with_a_waiver_or_once_it_has_begun(warnings_before, kind, effect):
    for waived in ("", "worker-rename"):
        with pytest.raises(pulumi.RunError, match=rf"rotations.{kind}: .*{effect}.*: scaled; .*\[unlisted-nodes\]"):
            await warnings_before(kind, waived)
    for options in ({"waived": "unlisted-nodes"}, {"has_begun": True}):
        (warning,) = await warnings_before(kind, **options)
        assert effect in warning and ": scaled; replace their machines" in warning


async def test_rotation_that_cuts_off_no_ready_node_passes(warnings_before, stack_with_other_node):
    kubernetes = stack_with_other_node.memory.kubernetes
    assert await warnings_before("etcd") == []
    assert "no machine can join" in (await warnings_before("token"))[0]
    kubernetes.set_ready("scaled", "Unknown")
    assert ": scaled; replace their machines" in (await warnings_before("kubernetes"))[0]
    del kubernetes.nodes["scaled"]
    assert await warnings_before("kubernetes") == []


async def test_nodes_that_cannot_be_read_stop_only_a_rotation_that_has_not_begun(
    warnings_before, stack_with_other_node
):
    stack_with_other_node.memory["cp1"].is_on = False
    with pytest.raises(pulumi.RunError, match="the list of Nodes cannot be read"):
        await warnings_before("kubernetes")
    for options in ({"waived": "unlisted-nodes"}, {"has_begun": True}):
        assert "cannot be read" in (await warnings_before("kubernetes", **options))[0]


async def test_upgrades_and_a_retirement_leave_the_node_alone(stack_with_other_node, plan):
    kubernetes = stack_with_other_node.memory.kubernetes
    before = deepcopy(kubernetes.nodes["scaled"])
    for commit in (Commit(talos="v1.13.9", kubernetes="v1.36.3"), Commit("v1.13.9", "v1.36.3", retiring=("w2",))):
        assert (await stack_with_other_node.up(plan(commit))).is_success
    assert kubernetes.nodes["scaled"] == before and "w2" not in kubernetes.nodes


def test_every_update_checks_the_nodes_before_a_rotation_calls_its_first_hook(monkeypatch):
    monkeypatch.setattr(checks, "check_unlisted_nodes", AsyncMock(side_effect=pulumi.RunError("cut off")))
    monkeypatch.setattr(checks, "require_rotatable_nodes", begin := AsyncMock())
    with pytest.raises(pulumi.RunError, match="cut off"):
        registered(lab_cluster())
    begin.assert_not_awaited()
