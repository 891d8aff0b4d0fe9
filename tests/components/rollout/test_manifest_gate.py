"""A dead, retiring node cannot block the rollout of a DaemonSet."""

from types import SimpleNamespace

import pytest


@pytest.mark.parametrize("operation", ["before_create", "before_update"])
async def test_node_of_a_dead_retiring_worker_is_deleted_before_the_manifests_wait_for_its_pods(stack, operation):
    memory = stack.deploy(workers=2)
    memory["w2"].power_off()
    stack.node_settings["w2"] = {"retire": True}
    stack.start_update()
    (hook,) = getattr(stack.rollout.manifest_gate(), operation)
    await hook(SimpleNamespace(name="manifests"))
    assert memory.changes == ["delete nodes/w2"]
