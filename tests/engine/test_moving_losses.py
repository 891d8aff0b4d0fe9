"""Where the list of losses looks for nodes and API servers while a control plane changes its address."""

from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.engine.cluster import outages
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster

NAME, OLD, NEW = "small-controlplane", "10.30.0.99", "10.30.0.111"


@pytest.mark.parametrize(
    ("moves", "arrived", "drained", "servers"),
    [
        pytest.param(None, [], OLD, [OLD], id="the move is not a part of this command"),
        pytest.param({NAME: OLD}, [], OLD, [OLD, NEW], id="it may have moved"),
        pytest.param(None, [NAME], NEW, [OLD], id="it has moved"),
    ],
)
def test_moving_control_plane_is_asked_at_both_addresses(monkeypatch, moves, arrived, drained, servers):
    monkeypatch.setattr(outages, "describe_losses", describe := AsyncMock(return_value=[]))
    state = Mock(locations={NAME: OLD, "small-worker": "10.30.0.121"})
    context = Mock(topology=load(small_cluster("proxmox")), state=state, arrived=arrived, members=[NodeRef(NAME, OLD)])
    outages.loss_lines(context, [NAME], old_addresses=moves)
    machines, _, asked, *_ = describe.await_args.args
    assert [[node.address for node in nodes] for nodes in (machines, asked)] == [[drained], servers]
