"""The provider for programs that create their own machines."""

from unittest.mock import AsyncMock

import grpc
import pytest

from talos_stacks.simulator.fake_providers.lab import provider
from talos_stacks.simulator.fake_providers.machines import SimulatorClient
from talos_stacks.simulator.fake_providers.values import UNKNOWN
from tests.simulator.fake_providers.plugin import serve

MACHINE = "lab:index:Machine"
INPUTS = {"name": "cp-1", "network": "10.40.0.0/24", "image": "first", "size": "small", "disk": "a"}


@pytest.fixture
def machines():
    return AsyncMock(SimulatorClient)


@pytest.fixture
async def plugin(tmp_path, monkeypatch, machines):
    monkeypatch.setenv("LAB_DIR", str(tmp_path))
    monkeypatch.setattr(provider, "SimulatorClient", lambda: machines)
    async with serve(provider.Lab()) as plugin:
        yield plugin


async def test_address_is_unknown_in_a_preview_unless_it_is_fixed(plugin, machines):
    assert (await plugin.create(MACHINE, INPUTS, preview=True))[1]["address"] is UNKNOWN
    assert (await plugin.create(MACHINE, INPUTS | {"address": "10.40.0.7"}, preview=True))[1]["address"] == "10.40.0.7"
    assert not machines.create.called


async def test_neither_a_name_nor_an_address_is_used_again(plugin):
    first, state = await plugin.create(MACHINE, INPUTS)
    await plugin.delete(MACHINE, first, state)
    second, successor = await plugin.create(MACHINE, INPUTS)
    assert {first: state["address"], second: successor["address"]} == {"cp-1.1": "10.40.0.100", "cp-1.2": "10.40.0.101"}


async def test_network_without_a_free_address_is_an_error(plugin):
    with pytest.raises(grpc.aio.AioRpcError, match="has no unused address"):
        await plugin.create(MACHINE, INPUTS | {"network": "10.40.0.0/28"})


@pytest.mark.parametrize("change", [{"image": "second"}, {"disk": UNKNOWN}, {"address": "10.40.0.7"}])
async def test_change_replaces_the_machine(plugin, change):
    _, state = await plugin.create(MACHINE, INPUTS)
    assert (await plugin.diff(MACHINE, state, INPUTS | change)).replaces == list(change)


@pytest.mark.parametrize(("change", "cycles"), [({"size": "large"}, True), ({"labels": {"a": "b"}}, False)])
async def test_update_keeps_the_address_and_only_a_size_cycles_the_power(plugin, machines, change, cycles):
    name, state = await plugin.create(MACHINE, INPUTS)
    assert not (await plugin.diff(MACHINE, state, INPUTS | change)).replaces
    assert await plugin.update(MACHINE, name, state, INPUTS | change) == state | change
    assert machines.power.called is cycles


async def test_machine_boots_the_image_of_a_factory_url(plugin, machines, factory):
    await plugin.create(MACHINE, INPUTS | {"image": f"{factory}/image/{'a' * 64}/v1.13.9/nocloud-amd64.raw.xz"})
    hardware = machines.create.call_args.args[0]
    assert (hardware["platform"], hardware["talos_version"], hardware["schematic"]) == ("nocloud", "v1.13.9", "a" * 64)
