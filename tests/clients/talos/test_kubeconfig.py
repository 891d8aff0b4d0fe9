"""With an RSA CA, such as kubeadm's, Talos generates an RSA 4096 key for each Kubeconfig call, which takes seconds."""

import asyncio

import pytest

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.talos import Code, TalosError, decode
from talos_stacks.clients.talos.pool import ClientPool
from tests.clients.talos import machines


@pytest.fixture(autouse=True)
def every_response_is_late(monkeypatch):
    monkeypatch.setattr("talos_stacks.core.concurrency._LATE", 0)


def pool_for(cluster, call_timeout=10):
    return ClientPool(cluster.credentials, ports=cluster.ports, call_timeout=call_timeout, attempts=1)


async def is_ready(client_pool, machine):
    async with await Client.of_node(client_pool, machine) as api:
        return await api.ready()


async def test_the_stored_kubeconfig_is_used_while_talos_generates_a_key():
    async with machines.cluster(1) as cluster, pool_for(cluster) as client_pool:
        (machine,) = cluster.machines
        machine.stored_kubeconfig = decode.kubeconfig(machine.kubeconfig)
        generating = asyncio.Event()

        async def generate_forever():
            generating.set()
            await asyncio.Event().wait()

        machine.before = lambda call: generate_forever() if call == "Kubeconfig" else generating.wait()

        assert await is_ready(client_pool, machine)
        client_pool.forget_kubernetes(machine)
        assert await is_ready(client_pool, machine)
        assert machine.calls.count("Kubeconfig") == 1, "polling must not make Talos generate more keys"


async def test_a_late_kubeconfig_is_awaited_if_none_is_stored():
    async with machines.cluster(1) as cluster, pool_for(cluster) as client_pool:
        (machine,) = cluster.machines
        queried = asyncio.Event()
        machine.before = lambda call: queried.wait() if call == "Kubeconfig" else queried.set()

        assert await is_ready(client_pool, machine)
        assert sorted(machine.calls) == ["Get", "Kubeconfig"]


async def test_node_that_responds_to_neither_call_times_out():
    async with machines.cluster(1) as cluster, pool_for(cluster, call_timeout=1) as client_pool:
        (machine,) = cluster.machines
        machine.before = lambda _: asyncio.Event().wait()

        with pytest.raises(TalosError) as caught:
            await client_pool.kubernetes_context(machine)
        assert caught.value.code is Code.DEADLINE_EXCEEDED
