"""On Scaleway, the port forward to the cluster's endpoint can stay open while the others close."""

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.ports import PortForward
from talos_stacks.engine.ports.port_forwards import Purpose, open_since
from talos_stacks.state import StateIndex
from talos_stacks.state.scaleway import OPEN_PORT
from talos_stacks.topology import load
from talos_stacks.topology.port_forwards import permanent_forward
from tests.engine.ports.gateways import ALL_PORTS, CONTROL_PLANE, Cloud

pytestmark = pytest.mark.slow

PORT = 40111


def record(cloud, port):
    urn = f"urn:pulumi:small::talos-stacks::{tokens.SCALEWAY_PLATFORM}::scaleway"
    cloud.others = [{"urn": urn, "type": tokens.SCALEWAY_PLATFORM, "outputs": {OPEN_PORT: port} if port else {}}]


async def use(cloud, purpose):
    user = await cloud.opened(purpose)
    assert await cloud.reachable() >= ALL_PORTS
    await user.close()
    return await cloud.reachable()


@pytest.fixture
def cloud(tmp_path, monkeypatch):
    cloud = Cloud("scaleway", tmp_path, monkeypatch)
    cloud.cluster["platform"]["kubernetesApi"] = {"open": True}
    return cloud


async def test_only_an_update_follows_the_stack_file(cloud):
    assert await use(cloud, Purpose.COMMAND) == set()
    assert await use(cloud, Purpose.UPDATE) == {PORT}
    record(cloud, PORT)
    del cloud.cluster["platform"]["kubernetesApi"]
    for purpose in (Purpose.COMMAND, Purpose.PREVIEW, Purpose.REPAIR):
        assert await use(cloud, purpose) == {PORT}
    assert await cloud.user(Purpose.REPAIR).close_leftovers() == 0
    assert await use(cloud, Purpose.UPDATE) == set()


async def test_open_port_is_no_finding_and_is_the_one_for_kubeconfigs(cloud):
    await use(cloud, Purpose.UPDATE)
    record(cloud, PORT)
    topology, state = load(cloud.cluster), StateIndex.of_deployment(cloud.stack.deployment())
    assert await open_since(topology, {"scalewaySecretKey": "not-a-key"}, state) == {}
    assert permanent_forward(topology, topology.endpoint.host, topology.endpoint.port) == f"203.0.113.10:{PORT}"
    assert permanent_forward(topology, CONTROL_PLANE, 50000) is None


async def test_port_is_opened_again_if_pulumi_has_deleted_it_as_a_resource(cloud):
    user = await cloud.opened(Purpose.UPDATE)
    await user.gateway.remove([PortForward(PORT, CONTROL_PLANE, 6443)])
    await user.close()
    assert await cloud.reachable() == {PORT}


async def test_port_of_a_former_endpoint_is_closed(cloud):
    assert await cloud.user().gateway.add(PortForward(40005, "10.30.0.5", 6443))
    record(cloud, 40005)
    assert await use(cloud, Purpose.UPDATE) == {PORT}


@pytest.mark.parametrize("purpose", [Purpose.DESTROY, Purpose.REPAIR])
async def test_destroy_closes_the_port(cloud, purpose):
    record(cloud, PORT)
    user = await cloud.opened(purpose)
    record(cloud, None if purpose is Purpose.REPAIR else PORT)
    await user.close()
    assert await cloud.rules() == set()
