"""The guest agent comes only with a new OpenStack server, which then keeps the agent's device."""

import pulumi
import pytest

from tests.components.platforms.deployment import Deployment
from tests.components.platforms.engine import Step
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WORKER, AGENT = "small-worker", "siderolabs/qemu-guest-agent"


def cluster(*extensions):
    result = small_cluster("openstack")
    result["images"]["own"] = {"extensions": ["siderolabs/gvisor", "siderolabs/kata-containers", *extensions]}
    result["nodes"][1]["image"] = "own"
    return result


def test_agent_needs_a_replacement_once(tmp_path):
    stack = Deployment(Site("openstack", tmp_path))
    stack.up(cluster())
    with pytest.raises(pulumi.RunError, match=f"run `talos-stacks replace {WORKER}`"):
        stack.preview(cluster(AGENT))
    assert Step("replace", "Instance", WORKER) in stack.up(cluster(AGENT), [stack.resource("Instance", WORKER)["urn"]])
    assert stack.preview(cluster(AGENT)) == []
