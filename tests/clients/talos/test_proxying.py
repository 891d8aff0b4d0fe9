"""Reaching simulated nodes through Talos endpoints, from a host that has no route to some of them."""

import asyncio
import errno
from contextvars import ContextVar

import pytest
import pytest_asyncio

from talos_stacks.clients.kubernetes import Client as KubernetesClient
from talos_stacks.clients.talos import Client, Code, TalosError, address_map
from talos_stacks.clients.talos.address_map import Proxies
from talos_stacks.clients.talos.errors import EndpointError, ProxiedError
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health import etcd
from talos_stacks.lifecycle.health.conditions import KUBERNETES, control_plane, in_maintenance
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.lifecycle.node.direct_route import without_direct_route
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rollout.health import HealthProbe
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.lifecycle.node_removal.support import PLANES, Removal
from tests.lifecycle.talos_upgrade.support import TalosUpgrade
from tests.simulator.machine.lab import until

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module"), pytest.mark.usefixtures("no_violation")]
_CUT = ContextVar("cut", default=((), False))
"""The addresses that the test cannot reach, and whether packets are dropped. The machines have their own contexts."""
PATIENT = WaitOptions(timeout=600, call_timeout=60)


class Workstation:
    def __init__(self, lab):
        self.lab, self.forwards = lab, []
        self.use()

    def node(self, name):
        return NodeRef(name, self.lab.named(name).hardware.address)

    def use(self, *endpoints, kubernetes=""):
        address_map.use({}, Proxies([self.node(name).address for name in PLANES], endpoints, kubernetes))

    def cut(self, *names, drops=False):
        _CUT.set(([self.node(name).address for name in names], drops))

    async def forward(self, name, port=50000):
        """Return a forwarded port at an address that no certificate has."""
        host = f"{self.lab.network}.{200 + len(self.forwards)}"
        self.forwards.append(LoadBalancer([self.node(name).address], port))
        await self.forwards[-1].listen(host, 7000)
        return f"{host}:7000"

    def client(self, name, timeout=60):
        return Client(self.node(name).address, self.lab.credentials(), name=name, timeout=timeout)

    async def failure(self, name, timeout=60):
        async with self.client(name, timeout) as client:
            with pytest.raises(TalosError) as caught:
                await client.hostname()
        return caught.value

    def topology(self, *workers):
        raw = small_cluster("bare-metal")
        raw["network"] = {"nodes": f"{self.lab.network}.0/24", "gateway": f"{self.lab.network}.1", "interface": "eth0"}
        entries = [("cp1", raw["nodes"][0]), *((name, raw["nodes"][1]) for name in workers)]
        raw["nodes"] = [entry | {"name": name, "address": self.node(name).address} for name, entry in entries]
        return load(raw)


@pytest_asyncio.fixture(loop_scope="module")
async def host(cluster, monkeypatch):
    loop = asyncio.get_running_loop()
    connect = loop.sock_connect

    async def route(sock, target):
        addresses, drops = _CUT.get()
        if target[0] not in addresses:
            return await connect(sock, target)
        if drops:
            await asyncio.Event().wait()
        raise OSError(errno.ENETUNREACH, "Network is unreachable")

    monkeypatch.setattr(loop, "sock_connect", route)
    workstation = Workstation(cluster)
    yield workstation
    for forward in workstation.forwards:
        forward.close()


@pytest_asyncio.fixture(scope="module", loop_scope="module", autouse=True)
async def spare_machines(cluster):
    await cluster.in_maintenance("blank", 31)
    await (await cluster.in_maintenance("off", 32)).power_off()


@pytest.mark.parametrize("drops", [False, True])
async def test_node_without_a_route_is_reached_through_a_control_plane(host, drops):
    host.cut("cp1", "w1", drops=drops)
    async with PATIENT.client_pool(host.lab.credentials()) as pool, asyncio.timeout(30):
        assert not await in_maintenance(pool, host.node("w1"))
        client = await pool.client(host.node("w1"))
        assert await client.hostname() == "w1" and await client.boot_id()
        assert client.certificate is None


async def test_direct_route_and_refused_connection_involve_no_control_plane(host, monkeypatch):
    monkeypatch.setattr("talos_stacks.clients.talos.routes._HEAD_START", 60)
    since = len(host.lab.events("call"))
    async with host.client("w1") as client:
        assert await client.hostname() == "w1" and client.certificate
    error = await host.failure("off")
    assert error.refused and error.message.startswith("no connection to")
    assert error.message.endswith(": connection refused")
    assert not [call for call in host.lab.events("call")[since:] if "relayed" in call]


async def test_fallback_does_not_hide_a_lockout(host):
    async with host.client("w1") as client:
        await client.version()
    host.cut("w1")
    assert "network is unreachable" in (await host.failure("w1")).message


async def test_silent_node_that_no_control_plane_reaches_keeps_its_error(host):
    host.cut("off", drops=True)
    error = await host.failure("off", timeout=1)
    assert error.message == f"no connection to {host.node('off').address}:50000 within 1 s"


async def test_calls_fail_over_and_failed_endpoints_are_not_the_nodes_silence(host):
    host.use(await host.forward("cp2"), await host.forward("cp3"))
    host.cut("w1")
    async with host.client("w1") as client:
        for forward in host.forwards:
            assert await client.hostname() == "w1"
            forward.close()
        with pytest.raises(EndpointError, match="no Talos endpoint responds") as caught:
            await client.hostname()
    assert not caught.value.is_node_silent


@pytest.mark.parametrize("drops", [False, True])
async def test_endpoint_reports_a_dead_node_and_maintenance_mode(host, drops):
    host.use(await host.forward("cp1"))
    host.cut("off", "blank", drops=drops)
    dead, blank = await host.failure("off"), await host.failure("blank")
    assert isinstance(dead, ProxiedError) and dead.is_node_silent and dead.message.endswith("connection refused")
    assert blank.code is Code.UNAUTHENTICATED and "needs a direct route" in blank.hint


async def test_endpoint_must_be_a_control_plane_of_this_cluster(host):
    host.use(await host.forward("blank"), await host.forward("w1"), f"{host.node('w1').address}:50000")
    host.cut("cp1")
    error = await host.failure("cp1")
    assert isinstance(error, EndpointError) and error.message.count("certificate verification failed") == 2
    assert "it is a worker" in error.message


async def test_failed_endpoint_makes_no_node_dead_or_unhealthy(host):
    host.use(await host.forward("off"))
    host.cut("cp3", "w1")

    async def credentials():
        return host.lab.credentials()

    topology = host.topology("w1")
    probe = HealthProbe(topology, (), credentials, PATIENT)
    assert await probe.is_configured(topology.node("w1")) and not await probe.find_unhealthy(topology.workers)
    async with PATIENT.client_pool(host.lab.credentials()) as pool:
        views = await etcd.views(pool, list(map(host.node, PLANES)))
    assert views[2].up is None and views[2].responds
    removal = Removal(host.lab, "cp3", timeout=3.0)
    with pytest.raises(OperationError, match="no Talos endpoint responds"):
        await removal.run()
    assert removal.order() == []


async def test_control_plane_is_judged_by_its_own_api_server_behind_a_shared_url(host, monkeypatch):
    host.use(await host.forward("cp1"), kubernetes=await host.forward("cp1", 6443))
    host.cut(*PLANES)
    node = host.node("cp2")
    await wait([(node, control_plane())], host.lab.credentials(), wait_options=WaitOptions(timeout=60))
    async with PATIENT.client_pool(host.lab.credentials()) as pool:
        async with KubernetesClient(pool.kubernetes_url(node), await pool.kubernetes_context(node)) as api:
            assert await api.ready()
        monkeypatch.setattr(host.lab.named("cp2").session.kubeapi, "running", False)
        assert "not an endpoint of the Service" in (await KUBERNETES.unmet(pool, node)).seen


@pytest.mark.parametrize(
    ("name", "cut", "drops", "is_missing"),
    [
        ("blank", [], False, False),
        ("blank", ["blank"], False, True),
        ("blank", ["blank"], True, True),
        ("off", ["off"], True, False),
        ("off", ["off", "w1"], True, True),
    ],
)
async def test_missing_route_is_told_from_a_machine_that_is_off(host, name, cut, drops, is_missing):
    topology = host.topology("w1", name)
    host.cut(*cut, drops=drops)
    missing = await without_direct_route([topology.node(name)], topology, lambda: [host.lab.credentials()])
    assert bool(missing) is is_missing


async def test_worker_and_endpoint_are_upgraded_through_the_endpoints(host):
    host.use(await host.forward("cp1"), await host.forward("cp2"), kubernetes=await host.forward("cp3", 6443))
    host.cut(*PLANES, "w1")
    for name in ("w1", "cp1"):
        upgrade = TalosUpgrade(host.lab, name, timeout=90.0)
        await upgrade.run()
        assert upgrade.machine.version == upgrade.version and upgrade.count("reboot") == 1
        assert address_map.is_proxied(host.node(name).address)


async def test_node_without_a_route_is_removed(host):
    host.cut("w1")
    removal = Removal(host.lab, "w1")
    await removal.run()
    assert removal.order() == ["reset"] and not await removal.has_node()
    await until(lambda: removal.machine.session.stage == "maintenance", "maintenance mode")
