"""The health gates on Talos 1.14, which isolates workloads and renders the scheduler apart from the API server."""

from unittest.mock import AsyncMock

import pytest
import pytest_asyncio

from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.machine_config import API_SERVER, KUBELET, SCHEDULER
from talos_stacks.lifecycle.health import vip
from talos_stacks.lifecycle.kubernetes_upgrade.run import Gates
from talos_stacks.lifecycle.kubernetes_upgrade.spec import NodeImages
from talos_stacks.lifecycle.node.spec import NodeRef
from tests.clients.talos.polls import WAIT_OPTIONS, Node
from tests.documents import document
from tests.simulator.machine.lab import etcd, running
from tests.simulator.machine.support import SYSCTL

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]


class NodeWithoutVip(Node):
    async def apply(self, *patches):
        await self.lab.apply(self.simulated, self.lab.configuration("cp1", self.role, *patches))


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def node(tmp_path_factory):
    async for lab in running(tmp_path_factory.mktemp("node"), etcd()):
        await lab.in_maintenance("cp1", 11, talos_version="v1.14.0", platform="nocloud")
        node = NodeWithoutVip(lab, "cp1")
        await node.apply()
        await lab.bootstrap(node.simulated)
        await node.passes_gate()
        yield node


async def test_user_static_pod_passes_without_a_process_on_the_host(node):
    pod = {"kind": "Pod", "metadata": {"name": "edge"}, "spec": {"containers": [{"name": "proxy", "image": "proxy"}]}}
    await node.apply(document("KubeStaticPodConfig", name="edge", pod=pod))
    await node.passes_gate()


async def test_scheduler_change_passes_without_a_new_api_server(node):
    before = node.containers()
    await node.apply(document("KubeSchedulerConfig", extraArgs={"v": "2"}))
    await node.passes_gate()
    assert [name for name, container in node.containers().items() if container != before[name]] == [SCHEDULER.name]


@pytest.mark.parametrize(("component", "moves"), [(API_SERVER, True), (SCHEDULER, True), (KUBELET, False)])
async def test_kubernetes_upgrade_moves_the_vip_if_the_api_server_can_restart(node, monkeypatch, component, moves):
    monkeypatch.setattr(vip, "hand_off", AsyncMock())
    members = [NodeImages(machine, True, {}) for machine in (node.machine, NodeRef("cp2", f"{node.lab.network}.12"))]
    async with WAIT_OPTIONS.client_pool(node.lab.credentials()) as client_pool:
        await Gates(members, client_pool, WAIT_OPTIONS).hand_off_vip(members[0], component)
    assert vip.hand_off.called is moves


async def test_controller_that_fails_before_any_resource_changes_fails_the_gate(node):
    log, controller = node.simulated.session.controller_log, "k8s.ControlPlaneAuthenticationController"
    await node.apply(SYSCTL)
    log.fail(controller, ["error unmarshaling authentication configuration"])
    with pytest.raises(NotReady, match="error unmarshaling authentication configuration"):
        await node.passes_gate()
    log.start(controller)
    await node.passes_gate()
