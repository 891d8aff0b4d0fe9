"""A brief wait for an API server ends at once if the config keeps all of them from starting."""

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.lifecycle.health.cluster import explain_missing_api
from talos_stacks.lifecycle.health.conditions import STATIC_PODS, Condition
from talos_stacks.lifecycle.health.polling import QUICK_PROBE, WaitOptions
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.spec import NodeRef

CONTROL_PLANES = [NodeRef("cp1", "192.0.2.1"), NodeRef("cp2", "192.0.2.2")]


@pytest.mark.parametrize(
    ("rejected_on", "wait_options", "is_final"),
    [({"cp1", "cp2"}, QUICK_PROBE, True), ({"cp1"}, QUICK_PROBE, False), ({"cp1", "cp2"}, WaitOptions(), False)],
    ids=["all", "another may start", "a long wait may see the repair"],
)
async def test_rejected_flag_ends_a_brief_wait(monkeypatch, rejected_on, wait_options, is_final):
    async def unmet(condition, _, node):
        return Unmet("it has exited", "revert", final=node.name in rejected_on) if condition is STATIC_PODS else None

    monkeypatch.setattr(Condition, "unmet", unmet)
    error = NotReady("cp1", "a ready Kubernetes API server", "refused", "see its log")
    explained = await explain_missing_api(error, None, CONTROL_PLANES, wait_options)
    assert (explained.seen, explained.final) == ("it has exited", is_final)
