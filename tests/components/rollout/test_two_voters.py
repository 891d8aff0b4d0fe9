"""No path takes one of two etcd voters down, unless the stack file accepts that."""

import pytest

from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from tests.components.rollout.paths import PATHS
from tests.components.rollout.site import CONTROL_PLANES

pytestmark = pytest.mark.slow

every_path = pytest.mark.parametrize("path", ["config that reboots", "upgrade", "VM change", "move", "reboot"])


@every_path
async def test_one_of_two_control_planes_goes_down_only_if_the_loss_of_quorum_is_accepted(site, path):
    memory = site.deploy({"cp1": 11, "cp2": 12})
    with pytest.raises((NotReady, OperationError), match=r"quorum is 2 of 2.*rollout\.acceptQuorumLoss: true"):
        await PATHS[path](site, "cp1")
    assert site.steps("cp1") == [] and memory.clock.now < site.timeout, "waiting cannot help"
    site.cluster["rollout"]["acceptQuorumLoss"] = True
    await PATHS[path](site, "cp1")
    assert memory["cp1"].boots == 2


@every_path
async def test_control_plane_that_was_removed_from_etcd_is_no_third_voter(site, path):
    site.timeout = 2
    memory = site.deploy(CONTROL_PLANES)
    memory.etcd.remove(memory["cp3"].member.id)
    with pytest.raises((NotReady, OperationError), match="cp3"):
        await PATHS[path](site, "cp1")
    assert site.steps("cp1") == []
