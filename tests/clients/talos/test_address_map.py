"""Machines that are reached through a port of something else."""

from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from talos_stacks.clients.talos import Client, TalosError, https
from talos_stacks.clients.talos import address_map as ways
from talos_stacks.clients.talos.conditions import ANSWERS, KUBERNETES
from talos_stacks.clients.talos.polling import Patience, wait
from tests.clients.talos import machines


@pytest.fixture(autouse=True)
def none_left() -> Iterator[None]:
    yield
    ways.use({})


async def test_whatever_asks_a_machine_goes_by_the_way_to_it() -> None:
    async with machines.cluster(1) as cluster:
        (machine,) = cluster.machines
        there = {50000: cluster.ports.talos, 6443: cluster.ports.kubernetes}
        ways.use({f"10.9.0.1:{port}": f"{machine.address}:{behind}" for port, behind in there.items()})
        wanted = [(SimpleNamespace(name="cp-1", address="10.9.0.1"), [ANSWERS, KUBERNETES])]
        await wait(wanted, cluster.credentials, patience=Patience(timeout=60))
        assert await https.certificate("10.9.0.1", 50000)
        assert ways.url("10.9.0.1", 6443) == f"https://{machine.address}:{cluster.ports.kubernetes}"


async def test_a_way_that_is_shut_is_said() -> None:
    async with machines.cluster(1) as cluster:
        ways.use({"10.9.0.1:50000": f"{cluster.machines[0].address}:1"})
        async with Client("10.9.0.1", cluster.credentials, name="cp-1") as client:
            with pytest.raises(TalosError) as caught:
                await client.version()
        assert "see whether the way to it is open: platform.talosApi" in str(caught.value)
