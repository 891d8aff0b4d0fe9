"""OpenStack servers that boot the Image Factory's openstack image (ADR 42)."""

from typing import ClassVar

from talos_stacks.topology.platforms.openstack import PLATFORM

from ..base import PlatformMessages, PlatformModule
from .changes import check_changes, replaced_nodes, retired_volumes
from .identity import identify
from .node import Node
from .platform import Platform
from .provider import cloud, environment, lifecycle_secrets, read_security_groups
from .sizes import disks


class OpenStack(PlatformModule):
    """The OpenStack platform."""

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
    retired_volumes = staticmethod(retired_volumes)
    identify = staticmethod(identify)
    lost_devices = staticmethod(Platform.lost_devices)
    is_running = staticmethod(Platform.is_running)
    obstacles = staticmethod(Platform.obstacles)


MODULE = OpenStack()
