"""OpenStack servers that boot the Image Factory's openstack image."""

from talos_stacks.topology.platforms.openstack import PLATFORM

from ..base import PlatformMessages, PlatformModule
from ..machine_reports import MachineReports
from .changes import check_changes, disks, replaced_nodes
from .node import Node
from .platform import Platform
from .provider import cloud, environment, lifecycle_secrets, read_security_groups, server_of


async def identify(_: object, reports: MachineReports) -> None:
    """Raise ``pulumi.RunError`` if a server of an import is not the one that its node runs on.

    Nova puts its ID into meta_data.json (api/metadata/base.py).
    """
    await reports.require_servers({node.name: server_of(node).adopt or "" for node in reports.importing})


class OpenStack(PlatformModule):
    Platform, Node = Platform, Node
    messages = PlatformMessages(
        after_removal=", and its server is deleted with its volumes",
        address_change="its port would lose the old address while the server runs",
        address_reuse="the old server's port keeps the address until that server is deleted",
        cluster_rename=(
            "shared resources are renamed, and the server groups are recreated without the existing servers"
        ),
    )
    reboots = PLATFORM.reboots
    detaches_volumes = True
    disks = staticmethod(disks)
    environment = staticmethod(environment)
    lifecycle_secrets = staticmethod(lifecycle_secrets)
    cloud = staticmethod(cloud)
    read_security_groups = staticmethod(read_security_groups)
    check_changes = staticmethod(check_changes)
    replaced_nodes = staticmethod(replaced_nodes)
    identify = staticmethod(identify)
    lost_devices = staticmethod(Platform.lost_devices)
    is_running = staticmethod(Platform.is_running)
    obstacles = staticmethod(Platform.obstacles)


MODULE = OpenStack()
