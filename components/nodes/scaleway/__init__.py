"""Scaleway Instances in a private network that boot a disk image from the Image Factory."""

from talos_stacks.topology.platforms.scaleway import PLATFORM

from ..base import PlatformMessages, PlatformModule
from ..machine_reports import MachineReports
from .changes import check_changes, disks, replaced_nodes
from .node import Node, changes_only_user_data
from .placement import read_boot_images
from .platform import Platform
from .provider import environment, instance_of, lifecycle_secrets


async def identify(_: object, reports: MachineReports) -> None:
    """Raise ``pulumi.RunError`` if an Instance of an import is not the one that its node runs on.

    Its metadata has its ID, which Scaleway's CSI driver uses too.
    """
    adopted = {node.name: instance_of(node).adopt for node in reports.importing}
    await reports.require_servers({name: adopt.id for name, adopt in adopted.items() if adopt})


class Scaleway(PlatformModule):
    Platform, Node = Platform, Node
    messages = PlatformMessages(
        after_removal=", and its Instance is deleted with its volumes",
        address_change="its Instance would lose its network interface while running",
        address_reuse="the address is reserved until the old Instance is deleted",
        cluster_rename=(
            "shared resources are renamed, and boot images are imported again from a bucket with the new name"
        ),
    )
    reboots = PLATFORM.reboots
    disks = staticmethod(disks)
    environment = staticmethod(environment)
    lifecycle_secrets = staticmethod(lifecycle_secrets)
    check_changes = staticmethod(check_changes)
    replaced_nodes = staticmethod(replaced_nodes)
    read_boot_images = staticmethod(read_boot_images)
    kubernetes_secrets = staticmethod(Platform.kubernetes_secrets)
    is_unnoticed = staticmethod(changes_only_user_data)
    identify = staticmethod(identify)
    lost_devices = staticmethod(Platform.lost_devices)
    is_running = staticmethod(Platform.is_running)
    obstacles = staticmethod(Platform.obstacles)


MODULE = Scaleway()
