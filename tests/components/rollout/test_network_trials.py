"""The hook before an apply tries a network change, so a wrong one reaches neither the provider nor the state."""

import pulumi
import pytest

from tests.components.rollout.paths import Update
from tests.components.rollout.site import SMALL, address, route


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
