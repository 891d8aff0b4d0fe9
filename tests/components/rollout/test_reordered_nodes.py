"""The order of a stack file's nodes changes no config of a cluster without a firewall, whose rules list them."""

from tests.components.rollout.site import CONTROL_PLANES, SMALL, StackFile


def test_reordered_nodes_keep_their_configs():
    files = StackFile()
    files.octets = CONTROL_PLANES | SMALL
    _, before = files.render()
    files.octets = dict(reversed(files.octets.items()))
    assert files.render()[1] == before
