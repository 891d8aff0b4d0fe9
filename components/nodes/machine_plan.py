"""The old and the new values of the machines that may change, for a preview and for the check of the drains."""

import asyncio
from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import cached_property

import pulumi

from talos_stacks.state import Resource, StateIndex
from talos_stacks.state.machine_changes import SYSTEM_DISK, Disk, MachineChange, ReportedVm
from talos_stacks.state.report import ProgramReport, is_report_requested, send
from talos_stacks.topology import Topology

from ..runtime.sdk import is_dry_run
from .base import OutputsLookup, PlatformModule, ResizableDisk
from .disks import nodes_gaining_disks, outputs_in
from .imports import prepend_hook


class MachinePlan:
    """Reports machines. It asks the platform only about those that are to change, or that are held."""

    def __init__(
        self,
        module: PlatformModule,
        platform: pulumi.ComponentResource,
        topology: Topology,
        state: Sequence[Resource],
        replaced: Collection[str],
    ) -> None:
        self._module, self._platform, self._topology, self._state = module, platform, topology, state
        self._machines = StateIndex(state).machines
        self._replaced = {*replaced, *(name for name, machine in self._machines.items() if machine.creation_error)}
        self._is_wanted = module.creates_machines and is_dry_run() and is_report_requested()

    async def report_known(self) -> None:
        if not self._is_wanted:
            return
        created_or_deleted = {node.name for node in self._topology.nodes} ^ self._machines.keys()
        held = {node.name for node in self._topology.held}
        gaining_disks = nodes_gaining_disks(self._module, self._topology, self._state)
        await asyncio.gather(*map(self._report, {*created_or_deleted, *held, *gaining_disks, *self._replaced}))

    def watch(self, hooks: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
        """Return the hooks of all machines, with one that reports each machine that the provider would update."""
        if not self._is_wanted:
            return hooks

        async def report(update: pulumi.ResourceHookArgs) -> None:
            await self._report(update.name)

        options = pulumi.ResourceHookOptions(on_dry_run=True)
        return prepend_hook(pulumi.ResourceHook("machine report", report, options), hooks)

    async def find_resized(self) -> list[str]:
        """Return the nodes whose machines get another size, CPU type or PCI device, and so reboot."""

        async def is_resized(name: str) -> bool:
            change = await self._compare(name)
            if change is None or change.old is None or change.new is None:
                return False
            old, new = change.old, change.new
            keys = old.settings.keys() & self._module.reboots.values()
            has_new_setting = any(old.settings[key] != new.settings.get(key) for key in keys)
            return has_new_setting or (old.cores, old.memory) != (new.cores, new.memory)

        names = [node.name for node in self._topology.nodes if node.name in self._machines and not node.hold]
        results = await asyncio.gather(*map(is_resized, names))
        return [name for name, result in zip(names, results, strict=True) if result]

    async def _compare(self, name: str) -> MachineChange | None:
        return await self._module.compare_machine(self._platform, name) or self._compare_with_state(name)

    @cached_property
    def _known(self) -> OutputsLookup:
        return outputs_in(self._state)

    async def _report(self, name: str) -> None:
        change = await self._compare(name)
        if change and change.is_replaced:
            change = replace(change, lost_devices=await self._module.lost_devices(self._platform, name))
        if change:
            send(ProgramReport(machines={name: change}))

    def _compare_with_state(self, name: str) -> MachineChange | None:
        """Return the sizes of an existing machine's disks, and its values in ``reboots``, such as the flavor."""
        node = next((node for node in self._topology.nodes if node.name == name), None)
        if node is None or name not in self._machines:
            return None
        known = self._known
        outputs, keys = known(self._machines[name].kind, name), self._module.reboots
        old_settings = {key: str(outputs.get(input_name)) for input_name, key in keys.items()}
        new_settings = {key: str(getattr(node, key)) for key in keys.values()}
        disks = [disk for disk in self._module.disks(self._topology, node, known) if disk.current_size]
        if name in self._replaced:  # Only the volumes may outlive the machine, and each has its own step.
            disks = []
        old_disks = [Disk(_name_of(disk), size=int(disk.current_size or 0)) for disk in disks]
        new_disks = [Disk(_name_of(disk), size=disk.desired_size) for disk in disks]
        unit = "GB" if any(disk.unit == 10**9 for disk in disks) else "GiB"
        return MachineChange(
            ReportedVm(settings=old_settings, disks=old_disks, size_unit=unit),
            ReportedVm(settings=new_settings, disks=new_disks, size_unit=unit),
            is_replaced=name in self._replaced,
        )


def _name_of(disk: ResizableDisk) -> str:
    """Return the key above ``size`` in the stack file."""
    return str(disk.location[-2]) if disk.volume else SYSTEM_DISK
