"""Decide whose EFI disk and cloud-init drive change their datastore.

That stops the VM, so they move only with the system disk. The provider moves one drive after the other. After an
interruption, the VM alone looks like one whose owner has put them apart, so ``Platform`` stores the moves that begin.
"""

from collections.abc import Mapping, Sequence

from talos_stacks.core import tokens
from talos_stacks.state import Resource, StateIndex
from talos_stacks.topology import Topology

from .deployed import DeployedVm
from .provider import settings_of, vm_of

DRIVE_MOVES = "driveMoves"
"""The output of ``Platform`` that has the result of ``find_drive_moves``."""


def find_drive_moves(topology: Topology, vms: Mapping[str, DeployedVm], state: Sequence[Resource]) -> list[str]:
    """Return the nodes whose system disk must move, or whose drives an unfinished move has left apart."""
    settings = settings_of(topology)
    begun = StateIndex(state).outputs(tokens.PROXMOX_PLATFORM).get(DRIVE_MOVES) or ()
    drives = ["efiDisk"] if settings.dhcp else ["efiDisk", "initialization"]
    names = []
    for node in map(vm_of, topology.nodes):
        vm = vms.get(node.name)
        if vm is None or node.adopt:
            continue
        datastore = settings.datastore_of(node)
        is_apart = any(vm.outputs[name].get("datastoreId") != datastore for name in drives if vm.outputs.get(name))
        if vm.must_move_to(datastore) or (is_apart and node.name in begun):
            names.append(node.name)
    return names
