"""Reject a stack file that would erase a VM or a volume that the user has not named.

`retire: true` names a node or a volume. `talos-stacks replace`, ``--replace`` and a taint name a node's VM. Any other
change that costs a disk may be a mistake, such as a line that a merge has lost, or a new default for all nodes.
"""

from collections.abc import Collection, Iterator, Sequence

from talos_stacks.core import tokens
from talos_stacks.findings import NOTHING, Finding, join_names
from talos_stacks.machineconfig.disk_settings import volume_settings
from talos_stacks.state import Resource, StateIndex, StateResource
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.erasures import has_storage
from talos_stacks.state.scaleway import current_volumes, is_attached, platform_name
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms import PLATFORMS

from ..runtime.messages import ERASURE_MANUAL, removal_suffix, replacement_hint
from .base import PlatformModule
from .disks import outputs_in
from .guards import requested_replacements


class GuardedData:
    """The VMs and volumes that may hold data, and that this update must therefore keep."""

    def __init__(
        self,
        module: PlatformModule,
        topology: Topology,
        state: Sequence[Resource],
        deployed: DeployedState,
        given_up: Collection[str],
    ) -> None:
        """``given_up`` names the nodes whose VMs stay on an offline host. The user confirms those separately."""
        self._module, self._topology, self._deployed = module, topology, deployed
        self._entries, self._state = state, StateIndex(state)
        self._known = outputs_in(state)
        self._half_removed = deployed.half_removed & {node.name for node in topology.nodes}
        retiring = {node.name for node in topology.retiring}
        named = {*retiring, *given_up, *requested_replacements(state, ())}
        retired = {
            f"{node.name}-{key}"
            for node in topology.nodes
            for key, volume in topology.platform.declared_volumes(node).items()
            if volume.retire
        }
        machines = [vm for name, vm in self._state.machines.items() if name not in named and self._has_run(vm)]
        volumes = [
            volume
            for name, volume in current_volumes(self._state).items()
            if volume.node_name not in retiring and name not in retired and self._was_used(volume)
        ]
        self.resources = [item for item in (*machines, *volumes) if has_storage(item)]

    def check_stack_file(self) -> Iterator[Finding]:
        """Yield an error for each guarded resource that the stack file would delete or replace.

        A missing node has its own rule, which also covers bare metal.
        """
        kind = self._topology.platform.kind
        provider = PLATFORMS[kind].provider
        if foreign := {item.node_name for item in self.resources if not provider or item.package != provider.package}:
            message = f"would delete the VMs of {join_names(sorted(foreign), limit=8)} with all their data"
            yield Finding.at(("platform", "kind"), kind, message, "restore it; another platform needs a new stack")
            return
        yield from self._check_machines()
        for node in self._topology.nodes:
            yield from self._check_volumes(node)
            yield from self._check_disks(node)

    def _has_run(self, machine: StateResource) -> bool:
        return machine.is_imported or machine.name in self._deployed.configured | self._half_removed

    def _was_used(self, volume: StateResource) -> bool:
        """A volume is empty until Talos could mount it. Even then, some platforms cannot take it from its VM."""
        if volume.is_imported or volume.node_name in self._half_removed:
            return True
        if applied := self._deployed.nodes.get(volume.node_name):
            mounted = {item.id for item in volume_settings(applied.configuration)}
            return is_attached(volume, self._state) or f"u-{_key_of(volume)}" in mounted
        stays = any(node.name == volume.node_name for node in self._topology.nodes)
        return stays and not self._module.detaches_volumes and is_attached(volume, self._state)

    def _check_machines(self) -> Iterator[Finding]:
        causes = self._module.replaced_nodes(self._topology, self._entries)
        machines = {name: vm for name, vm in self._state.machines.items() if self._has_run(vm)}
        # The command must name the other nodes too, or their part of the change would stop it.
        names = [name for name in causes if name in machines]
        for name in (name for name in names if machines[name] in self.resources):
            key, value = causes[name]
            disks = "all its disks" if machines[name].type == tokens.PROXMOX_VM else "its system disk"
            yield Finding.at(
                (*self._topology.place_of(self._topology.node(name)), key),
                value,
                f"{'has changed, which ' if value is NOTHING else ''}would replace the VM of {name}, and erase {disks}",
                replacement_hint(self._topology, names),
            )

    def _check_volumes(self, node: Node) -> Iterator[Finding]:
        volumes = [item for item in self.resources if item.is_volume and item.node_name == node.name]
        if not volumes:
            return
        disks = self._module.disks(self._topology, node, self._known)
        kept = {disk.location[-2] for disk in disks if disk.volume}
        for volume in volumes:
            if (key := _key_of(volume)) in kept:
                continue
            removal = "set `retire: true` in that entry"
            if not self._module.detaches_volumes:
                suffix = removal_suffix(self._topology, node.name)
                removal = f"retire the node and add it again, which erases it and all its volumes{suffix}"
            yield Finding.at(
                self._topology.place_of(node),
                NOTHING,
                f"has no entry for the volume {key} of {node.name}, which would be deleted with its data",
                f"restore the entry under that name; to delete the volume, {removal} ({ERASURE_MANUAL})",
            )

    def _check_disks(self, node: Node) -> Iterator[Finding]:
        for machine in (item for item in self.resources if item.is_machine and item.name == node.name):
            for name in self._module.undeclared_disks(node, machine):
                yield Finding.at(
                    self._topology.place_of(node),
                    NOTHING,
                    f"has no entry for the volume {name} of {node.name}, whose pods would lose its data",
                    f"restore the entry; to detach the volume, set `retire: true` in that entry ({ERASURE_MANUAL})",
                )


def _key_of(volume: StateResource) -> str:
    """Return the name of a volume in its node's entry."""
    return platform_name(volume).removeprefix(f"{volume.node_name}-")
