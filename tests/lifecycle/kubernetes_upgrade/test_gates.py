"""Which steps of a Kubernetes upgrade move the VIP."""

from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.talos.machine_config import COMPONENTS
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.kubernetes_upgrade.run import Gates
from talos_stacks.lifecycle.kubernetes_upgrade.spec import NodeImages
from talos_stacks.lifecycle.node.spec import NodeRef


@pytest.mark.parametrize("component", COMPONENTS, ids=lambda component: component.name)
async def test_vip_moves_for_the_api_server_and_the_scheduler_on_talos_1_14(monkeypatch, component):
    hand_off, client_pool = AsyncMock(), AsyncMock()
    monkeypatch.setattr("talos_stacks.lifecycle.health.vip.hand_off", hand_off)
    client_pool.client.return_value.version.return_value.tag = "v1.14.0"
    members = [NodeImages(NodeRef(f"cp{number}", f"127.0.10.{number}"), True, {}) for number in (1, 2)]
    await Gates(members, client_pool, WaitOptions()).hand_off_vip(members[0], component)
    assert hand_off.called is (component.name in ("kube-apiserver", "kube-scheduler"))
