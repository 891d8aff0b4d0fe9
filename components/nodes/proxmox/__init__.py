"""Proxmox VE virtual machines that boot the Image Factory's nocloud image."""

from talos_stacks.topology.platforms.proxmox import PLATFORM

from ..base import PlatformMessages, PlatformModule
from . import changes
from .deployed import replaced_nodes, undeclared_disks
from .node import Node
from .outage import find_outage
from .platform import Platform
from .provider import environment


class Proxmox(PlatformModule):
    Platform, Node = Platform, Node
    messages = PlatformMessages(
        after_removal=", and its VM is deleted",
        address_reuse="two VMs would have the address until the old one is deleted",
        cluster_rename=(
            "the VMs get a tag with the new name, and move to a pool with that name unless platform.pool is set"
        ),
    )
    reboots = PLATFORM.reboots
    starts_stopped_machines = moves_addresses = True
    disks = staticmethod(changes.disks)
    rewires = staticmethod(changes.rewires)
    environment = staticmethod(environment)
    check_changes = staticmethod(changes.check_changes)
    undeclared_disks = staticmethod(undeclared_disks)
    replaced_nodes = staticmethod(replaced_nodes)
    find_outage = staticmethod(find_outage)
    identify = staticmethod(Platform.identify)
    compare_machine = staticmethod(Platform.compare_machine)
    lost_devices = staticmethod(Platform.lost_devices)
    is_running = staticmethod(Platform.is_running)
    is_kept_running = staticmethod(Platform.is_kept_running)
    unconfirmed_change = staticmethod(Platform.unconfirmed_change)
    obstacles = staticmethod(Platform.obstacles)
    guard_deletions = staticmethod(Platform.guard_deletions)


MODULE = Proxmox()
