"""The hook before an apply tries a network change, so a wrong one reaches neither the provider nor the state."""

import pulumi
import pytest

from talos_stacks.clients.talos import Code
from tests.components.rollout.paths import Update
from tests.components.rollout.site import SMALL, address, route
from tests.memory_cluster.calls import ALWAYS
from tests.memory_cluster.errors import RpcError


async def test_wrong_gateway_is_reverted_before_the_provider_applies_it(site):
    site.cluster["rollout"]["tryTimeout"] = 10
    worker = site.deploy(SMALL)["w1"]
    site.cluster["network"]["gateway"] = address(99)
    with pytest.raises(pulumi.RunError, match=r"was not kept: no new connection .* Talos has reverted the change"):
        await Update(site).apply_config("w1")
    assert site.steps("w1") == ["TRY"] and (worker.config, worker.staged_config) == (site.state.nodes["w1"].text, "")


async def test_working_route_is_kept_before_the_provider_applies_it(site):
    site.deploy(SMALL)
    await Update(site, route("198.51.100.0/24")).apply_config("w1")
    assert site.steps("w1") == ["TRY", "NO_REBOOT", "AUTO"]


async def test_effect_that_cannot_be_checked_during_the_trial_is_named_as_the_cause(site):
    def fail_during_trial():
        if worker.staged_config and worker.staged_config != worker.config:
            raise RpcError(Code.INTERNAL, "no routes")

    site.cluster["rollout"]["tryTimeout"] = 10
    worker = site.deploy(SMALL)["w1"]
    site.memory.before("RouteStatuses w1", fail_during_trial, times=ALWAYS)
    with pytest.raises(pulumi.RunError, match=r"was not kept: .*cannot check the .*no routes.* Talos has reverted"):
        await Update(site, route("198.51.100.0/24")).apply_config("w1")
    assert site.steps("w1") == ["TRY"]


async def test_node_that_has_booted_the_change_since_its_config_was_read_needs_no_trial(site):
    worker = site.deploy(SMALL)["w1"]
    update = Update(site, route("198.51.100.0/24"))
    node, network = update.topology.node("w1"), update.rollout._gates.network
    config = await update.rollout.registry.config_of("w1")
    await network.record(node)
    worker.activate(config)
    await network.try_change(node, config)
    assert site.steps("w1") == []


async def test_trial_before_the_cluster_exists_waits_for_no_health(site):
    site.deploy(SMALL)["w1"].services["kubelet"] = ("Failed", False, "no API server")
    update = Update(site, route("198.51.100.0/24"))
    node, network = update.topology.node("w1"), update.rollout._gates.network
    await network.record(node)
    await network.try_change(node, await update.rollout.registry.config_of("w1"), has_cluster=False)
    assert site.steps("w1") == ["TRY", "NO_REBOOT"] and site.log["warn"] == []
