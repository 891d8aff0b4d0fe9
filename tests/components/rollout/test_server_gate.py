"""What an update asks of the BMCs of new, running and retired nodes."""

from dataclasses import replace
from http import HTTPStatus
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pulumi
import pytest
from talos_stacks.components.relay.trust import NodeTrust
from talos_stacks.components.rollout.hardware_gate import HardwareGate
from talos_stacks.components.rollout.hooks import Rollout

from talos_stacks.clients.talos.gen.resources_pb2 import SystemInformationSpec
from talos_stacks.core import tokens
from talos_stacks.lifecycle import servers
from talos_stacks.platforms.bare_metal.servers import POWER_CYCLE, BootIso
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.cli.etcd_restore.project import node_entry
from tests.e2e.support.small import small_cluster
from tests.search.memory.operations.servers import Bmc
from tests.state.entries import resource

pytestmark = pytest.mark.slow

WORKERS = ("w1", "w2")
BOOT = ["Insert", "Boot_Once", "Set_Power"]


class Site:
    """A running control plane, and two workers with BMCs. ``entries`` has the nodes of the stack file."""

    def __init__(self, stack, monkeypatch):
        self.stack, self.memory = stack, stack.deploy(workers=2)
        self.entries = {name: node_entry(machine) for name, machine in self.memory.machines.items()}
        self.bmcs, self.hardware = {}, Mock(HardwareGate)
        for name, machine in self.memory.machines.items():
            machine.resources["SystemInformations"] = {"0": SystemInformationSpec(serial_number=f"serial-{name}")}
        for name in WORKERS:
            self.entries[name]["bmc"] = {"url": f"https://{name}.bmc.invalid"}
            self.bmcs[name] = Bmc(SimpleNamespace(memory=self.memory, harms=Mock()))
            self.bmcs[name].machine = self.memory[name]
        self.factory = AsyncMock(**{"range_status.return_value": HTTPStatus.PARTIAL_CONTENT})
        self.factory.__aenter__.return_value, self.factory.__aexit__.return_value = self.factory, False
        monkeypatch.setattr(servers, "ImageFactory", lambda *_, **__: self.factory)
        monkeypatch.setattr(servers, "connect", lambda bmc, _: self.bmcs[bmc.url.removeprefix("https://")[:2]])
        monkeypatch.setattr(servers, "in_thread", self.bmcs["w1"].call)
        monkeypatch.setattr("talos_stacks.components.rollout.gates.HardwareGate", lambda *_: self.hardware)

    @property
    def actions(self):
        return [change.removesuffix(" bmc") for change in self.memory.changes]

    def unpack(self, *names):
        """Make these servers new, blank and powered off."""
        for name in names:
            self.stack.forget(name)
            self.memory[name].enter_maintenance()
            self.memory[name].power_off()
            self.memory[name].disks[0].filesystem = ""
            self.memory[name].disks[0].is_system = False

    def start_update(self):
        settings = {"name": "memory", "network": {"nodes": "192.0.2.0/24"}, "rollout": {"timeout": 5}}
        topology = load(small_cluster("bare-metal") | settings | {"nodes": list(self.entries.values())})
        self.iso = BootIso.of(topology, topology.node("w1"))
        self.factory.register.return_value = self.iso.schematic.id
        rollout = Rollout(topology, {}, pulumi.Output.from_input(self.memory.credentials), state=self.stack.state)
        for name in self.entries:
            rollout.registry.applies[name] = SimpleNamespace(urn=pulumi.Output.from_input(f"urn::{name}"))
        config = Mock(require_secret=pulumi.Output.from_input)
        self.gate = rollout.server_gate(NodeTrust(topology, self.stack.state), config)
        (self._hook,) = self.gate.announce().before_create

    async def before_create(self, name):
        await self._hook(SimpleNamespace(name=name))

    async def finish(self, *recorded):
        """``recorded`` has the nodes that a finished update has seen."""
        dependencies = [f"urn::{name}" for name in recorded]
        (kubeconfig,) = StateIndex([resource(tokens.KUBECONFIG, "kubeconfig") | {"dependencies": dependencies}])
        self.stack.state = replace(self.stack.state, kubeconfig_resource=kubeconfig)
        self.start_update()
        await self.gate.after_cleanup([]).future()


@pytest.fixture
def site(stack, monkeypatch):
    return Site(stack, monkeypatch)


async def test_new_servers_are_announced_and_booted_together_once(site):
    site.unpack(*WORKERS)
    site.start_update()
    assert [line[:2] for line in site.stack.log["warn"] if "its install disk is erased" in line] == [*WORKERS]
    assert site.memory.calls == []
    await site.before_create("w1")
    assert site.memory["w2"].is_on
    for name in WORKERS:
        await site.before_create(name)
    assert sorted(site.actions) == sorted(BOOT * 2)


async def test_server_that_runs_something_else_stops_every_boot_until_it_is_confirmed(site, monkeypatch):
    site.unpack(*WORKERS)
    site.memory["w2"].is_on, site.memory["w2"].is_reachable = True, False
    site.start_update()
    with pytest.raises(pulumi.RunError, match=r"(?s)no server was booted.*it was left alone.*--power-cycle w2"):
        await site.before_create("w1")
    with pytest.raises(pulumi.RunError, match="w2 was not changed because a server could not be booted"):
        await site.before_create("w2")
    assert site.actions == []
    monkeypatch.setenv(POWER_CYCLE, "w2")
    site.start_update()
    await site.before_create("w1")
    assert sorted(site.actions) == sorted(["Set_Power", *BOOT * 2])


async def test_server_that_an_interrupted_update_has_booted_is_not_booted_again(site):
    site.unpack("w1")
    site.start_update()
    machine = site.memory["w1"]
    site.bmcs["w1"].insert(site.iso.url)
    machine.is_on, machine.is_reachable = True, False
    site.memory.clock.later(2, lambda: setattr(machine, "is_reachable", True))
    await site.before_create("w1")
    assert machine.is_reachable and site.actions == []


async def test_earlier_installation_is_wiped_only_after_the_hardware_check(site):
    site.unpack("w1")
    site.memory["w1"].disks[0].filesystem = "gpt"
    site.hardware.check.side_effect = pulumi.RunError("the hardware check failed")
    site.start_update()
    with pytest.raises(pulumi.RunError, match="the hardware check failed"):
        await site.before_create("w1")
    assert site.actions == BOOT and site.hardware.expect_wipe.call_args.args[0].name == "w1"
    site.hardware.check.side_effect = None
    site.start_update()
    await site.before_create("w1")
    assert site.actions.count("BlockDeviceWipe w1") == 1 and not site.memory["w1"].disks[0].is_system


@pytest.mark.parametrize("is_on", [True, False])
async def test_bmc_of_a_deployed_node_is_not_contacted(site, is_on):
    site.memory["w1"].is_on = is_on
    site.start_update()
    await site.before_create("w1")
    await site.finish(*WORKERS)
    assert site.memory.requests("* bmc") == site.stack.log["warn"] == []


async def test_iso_that_an_interrupted_update_has_left_is_ejected(site):
    site.start_update()
    site.bmcs["w1"].insert(site.iso.url)
    await site.finish("w2")
    assert site.bmcs["w1"].inserted_images() == []


@pytest.mark.parametrize("reason_to_stay_on", [None, "no setting", "still a member", "runs a config"])
async def test_retired_server_is_powered_off_only_on_request_and_in_maintenance_mode(site, reason_to_stay_on):
    site.entries["w2"]["retire"] = True
    site.entries["w2"]["bmc"]["powerOff"] = reason_to_stay_on != "no setting"
    if reason_to_stay_on != "still a member":
        site.stack.forget("w2")
    if reason_to_stay_on != "runs a config":
        site.memory["w2"].enter_maintenance()
    await site.finish("w1")
    assert site.memory["w2"].is_on is bool(reason_to_stay_on)
    assert site.stack.has_warned("power it off yourself") is (reason_to_stay_on == "runs a config")


@pytest.mark.parametrize("has_kubeconfig", [True, False])
async def test_iso_is_ejected_in_the_first_update_and_after_a_reinstallation(site, has_kubeconfig):
    if has_kubeconfig:
        entry = resource(tokens.KUBECONFIG, "kubeconfig") | {"dependencies": [f"urn::{name}" for name in WORKERS]}
        site.stack.state = replace(site.stack.state, kubeconfig_resource=next(iter(StateIndex([entry]))))
        site.unpack("w1")
    site.start_update()
    await site.before_create("w1")
    site.bmcs["w1"].insert(site.iso.url)
    site.memory["w1"].start_boot(at_once=True)
    await site.gate.after_cleanup([]).future()
    assert site.bmcs["w1"].inserted_images() == []


async def test_new_server_without_a_bmc_is_left_to_its_user(site):
    del site.entries["w1"]["bmc"]
    site.unpack("w1")
    site.start_update()
    await site.before_create("w1")
    assert site.memory.calls == site.stack.log["warn"] == []
