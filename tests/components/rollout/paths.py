"""Every path that writes a config or takes a node down, run on a `Site` as Pulumi or the command would."""

from functools import partial
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pulumi
from talos_stacks.components.nodes.base import ProvisionedNode
from talos_stacks.components.resources.node import talos_installation
from talos_stacks.components.rollout.hooks import Rollout
from talos_stacks.components.rollout.machine_change import PowerBehavior

from talos_stacks.lifecycle.rollout.reboot import RollingReboot
from talos_stacks.lifecycle.talos_upgrade.run import upgrade_node
from talos_stacks.machineconfig.schematic import installed_schematic
from talos_stacks.state.machine_changes import reboot_causes
from talos_stacks.topology.platforms import PLATFORMS
from tests.components.rollout.site import NEEDS_REBOOT, SYSCTL
from tests.versions import NEXT_TALOS_PATCH, TALOS

_LARGER_DISK = 200 << 30


class Update:
    """Calls the hooks of one update around a fake provider."""

    def __init__(self, site, *patches, version=TALOS, power=None, growing=None):
        self._site = site
        self.topology, self._configs = site.render(*patches, version=version)
        self._schematics = {
            node.name: installed_schematic(self.topology.image_of(node)) for node in self.topology.nodes
        }
        self.rollout = Rollout(
            self.topology,
            self._schematics,
            pulumi.Output.from_input(site.memory.credentials),
            state=site.state,
            power=power,
            growing=growing,
            deadline=site.deadline,
        )
        self.rollout.registry.configs |= {name: pulumi.Output.from_input(it) for name, it in self._configs.items()}

    async def step(self, name, hooks, provider):
        args = SimpleNamespace(name=name, new_inputs={"machineConfigurationInput": self._configs[name]})
        await hooks.before_update[-1](args)
        try:
            await provider()
        except Exception:
            await hooks.on_error[-1](args)
            raise
        await hooks.after_update[-1](args)

    async def apply_config(self, name):
        provider = partial(self._site.apply, name, self._configs[name])
        await self.step(name, self.rollout.configuration_gates(None), provider)

    async def upgrade(self, name):
        node, memory = self.topology.node(name), self._site.memory
        release = talos_installation(self.topology, node, self._schematics[name], self.topology.controlplanes)
        provider = partial(upgrade_node, release, memory.credentials, memory.report, adopt=False)
        await self.step(name, self.rollout.release_gates, provider)


async def change_config(site, name):
    await Update(site, SYSCTL).apply_config(name)


async def change_config_with_reboot(site, name):
    await Update(site, NEEDS_REBOOT).apply_config(name)


async def upgrade(site, name):
    await Update(site, version=NEXT_TALOS_PATCH).upgrade(name)


async def share_drain(site, name):
    update = Update(site, NEEDS_REBOOT, version=NEXT_TALOS_PATCH)
    await update.upgrade(name)
    await update.apply_config(name)


async def is_running(site, name):
    return site.memory[name].is_on


async def change_machine(site, name, *, starts_stopped_machines=True):
    async def restart():
        site.memory[name].boot(at_once=False)

    update = Update(site, power=PowerBehavior(lambda _: True, starts_stopped_machines, partial(is_running, site)))
    await update.step(name, update.rollout.machine_gates, restart)


async def migrate_offline(site, name):
    """Only the VM's inputs tell the gates that this migration needs it off."""
    old, new = {"nodeName": "pve1"}, {"nodeName": "pve2", "migrate": True, "reboot": True}

    async def migrate():
        assert not site.memory[name].is_on, "the provider would migrate a running VM live"
        site.memory[name].boot(at_once=False)

    causes = reboot_causes(old, new, PLATFORMS["proxmox"].reboots)
    update = Update(site, power=PowerBehavior(lambda _: bool(causes), True, partial(is_running, site)))
    await update.step(name, update.rollout.machine_gates, migrate)


async def grow_without_update(site, name):
    """The platform has resized the system disk, and no resource of the machine has a step left."""
    machine = site.memory[name]
    machine.disks[0].size = _LARGER_DISK
    update = Update(site, growing={name: {"EPHEMERAL": _LARGER_DISK}})
    update.rollout.registry.machines[name] = ProvisionedNode(name, machine.address, resources=())
    await update.rollout.grow_volumes(update.topology.node(name))


async def move(site, name):
    await site.move(**{name: int(site.state.addresses[name].rpartition(".")[2]) + 64})


async def reboot(site, name):
    topology, _ = site.render()
    wait_options = site.memory.wait_options(timeout=site.timeout)
    await RollingReboot(topology, site.state.nodes, site.memory.credentials, wait_options).run([name], AsyncMock())


PATHS = {
    "config": change_config,
    "config that reboots": change_config_with_reboot,
    "upgrade": upgrade,
    "shared drain": share_drain,
    "VM change": change_machine,
    "offline migration": migrate_offline,
    "growth": grow_without_update,
    "move": move,
    "reboot": reboot,
}
WRITE_A_CONFIG = ("config", "config that reboots", "shared drain", "move")
TAKE_A_NODE_DOWN = tuple(path for path in PATHS if path != "config")
