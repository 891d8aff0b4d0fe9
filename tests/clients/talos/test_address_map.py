"""Reaching nodes through port forwards."""

import socket
from contextlib import ExitStack, closing
from types import SimpleNamespace

import pytest

from talos_stacks.clients.talos import Client, TalosError, address_map, https
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, KUBERNETES
from talos_stacks.lifecycle.health.polling import WaitOptions, wait
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from tests.clients.talos import machines


async def test_all_clients_use_the_address_map() -> None:
    async with machines.cluster(1) as cluster:
        (machine,) = cluster.machines
        targets = {50000: cluster.ports.talos, 6443: cluster.ports.kubernetes}
        address_map.use({f"10.9.0.1:{port}": f"{machine.address}:{target}" for port, target in targets.items()})
        checks = [(SimpleNamespace(name="cp-1", address="10.9.0.1"), [API_RESPONDS, KUBERNETES])]
        await wait(checks, cluster.credentials, wait_options=WaitOptions(timeout=60))
        assert await https.certificate("10.9.0.1", 50000)
        assert address_map.url("10.9.0.1", 6443) == f"https://{machine.address}:{cluster.ports.kubernetes}"


async def test_public_address_works_before_a_certificate_has_it_and_only_for_its_own_node() -> None:
    async with machines.cluster(2) as cluster:
        machine, other = cluster.machines
        public, ports = "127.0.99.7", cluster.ports
        with ExitStack() as cleanup:
            for port in (ports.talos, ports.kubernetes):
                await cleanup.enter_context(closing(LoadBalancer([machine.address], port))).listen(public, port)
            address_map.use({}, public=dict.fromkeys((machine.address, other.address), public))
            async with Client(machine.address, cluster.credentials, port=ports.talos) as client:
                assert await client.version()
            assert address_map.url(machine.address, ports.kubernetes) == f"https://{public}:{ports.kubernetes}"
            async with Client(other.address, cluster.credentials, port=ports.talos) as client:
                with pytest.raises(TalosError, match="check that this is the node's address"):
                    await client.version()


async def test_closed_port_forward_is_named_in_the_hint() -> None:
    async with machines.cluster(1) as cluster:
        address_map.use({"10.9.0.1:50000": f"{cluster.machines[0].address}:1"})
        async with Client("10.9.0.1", cluster.credentials, name="cp-1") as client:
            with pytest.raises(TalosError) as caught:
                await client.version()
        assert "check that the gateway port forward is open: see platform.talosApi" in str(caught.value)


async def test_error_names_the_fix_for_a_missing_route_until_the_address_answers() -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address_map.use_route_hint("set platform.talosApi.open")
        for has_answered in (False, True):
            async with Client("127.0.0.1", None, port=closed.getsockname()[1]) as client:
                with pytest.raises(TalosError) as caught:
                    await client.version()
            assert ("set platform.talosApi.open" in str(caught.value)) is not has_answered
            address_map.record_direct("127.0.0.1")
