"""All Kubernetes operations share one retry policy."""

import asyncio
import math
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.talos import NotReady
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import ONE_TRY, Backoff, WaitOptions
from talos_stacks.lifecycle.manifests.run import retry_with_api
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.spec import NodeRef

NODE = NodeRef("cp1", "192.0.2.1")
NO_PAUSE = WaitOptions(backoff=Backoff(first=0))


@pytest.fixture(autouse=True)
def ready_api_server(monkeypatch):
    monkeypatch.setattr(kubernetes_node, "ready_api", AsyncMock())


@pytest.mark.parametrize("status", [None, 408, 409, 429, 500, 503])
async def test_transient_error_is_retried(status):
    work = AsyncMock(side_effect=[KubernetesError("cp1", status, "later"), "done"])
    assert await kubernetes_node.poll_api(Mock(), [NODE], NODE, NO_PAUSE, work) == "done"


@pytest.mark.parametrize(("status", "options", "raised"), [(422, NO_PAUSE, OperationError), (503, ONE_TRY, NotReady)])
async def test_error_does_not_quote_the_object(status, options, raised):
    work = AsyncMock(side_effect=[KubernetesError("cp1", status, "password: hunter2"), ""])
    with pytest.raises(raised, match=str(status)) as caught:
        await retry_with_api([NODE], Mock(), options, "the Secret", work)
    assert "hunter2" not in str(caught.value)


async def test_timeout_lets_a_write_finish():
    timed_out = asyncio.Event()
    options = WaitOptions(timeout=0, report=lambda _: timed_out.set())
    assert await kubernetes_node.poll_api(Mock(), [NODE], NODE, options, lambda _: timed_out.wait()) is True


@pytest.fixture
def node(monkeypatch):
    monkeypatch.setattr(kubernetes_node, "_READYZ_VALIDITY", math.inf)
    monkeypatch.setattr(kubernetes_node.nodes, "node_at", AsyncMock())
    return kubernetes_node.MachineNode(Mock(), Mock(), NO_PAUSE)


async def test_consecutive_requests_share_one_readiness_check(node):
    await node.read()
    await node.read()
    assert kubernetes_node.ready_api.await_count == 1


async def test_failed_request_is_retried_on_a_server_that_is_checked_again(node):
    kubernetes_node.ready_api.side_effect = ["cp1", "cp2"]
    kubernetes_node.nodes.node_at.side_effect = ["Node", KubernetesError("cp1", None, "refused"), "Node"]
    await node.read()
    assert await node.read() == "Node"
    assert [call.args[0] for call in kubernetes_node.nodes.node_at.await_args_list] == ["cp1", "cp1", "cp2"]


async def test_readiness_is_checked_again_for_a_single_try_and_once_it_has_expired(node, monkeypatch):
    await node.read()
    await node.read(ONE_TRY)
    monkeypatch.setattr(kubernetes_node, "_READYZ_VALIDITY", -1)
    await node.read()
    assert kubernetes_node.ready_api.await_count == 3
