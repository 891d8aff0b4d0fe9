"""Bare metal: machines that the user has already booted from the image of their schematic."""

from collections.abc import Iterable, Mapping
from typing import override

import pulumi

from talos_stacks.core import tokens
from talos_stacks.topology import Node as NodeModel
from talos_stacks.topology import Topology

from .base import (
    NodeArgs,
    OutputsLookup,
    PlatformArgs,
    PlatformMessages,
    PlatformModule,
    ProvisionedNode,
    ResizableDisk,
)


class _Platform(pulumi.ComponentResource):
    """Has no child resources. The user boots the machines, for example from USB or over PXE."""

    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__(tokens.BARE_METAL_PLATFORM, name, None, opts)
        self.register_outputs({"schematics": list(args.registered.values())})


class BareMetal(PlatformModule):
    Platform = _Platform
    messages = PlatformMessages(after_removal="; you can then reuse the machine or power it off")
    creates_machines = uses_cluster_name = False
    moves_addresses = True

    @override
    def provision(self, name: str, args: NodeArgs, opts: pulumi.ResourceOptions) -> ProvisionedNode:
        return ProvisionedNode(name, str(args.node.address), resources=())

    @staticmethod
    @override
    def disks(topology: Topology, node: NodeModel, known: OutputsLookup) -> Iterable[ResizableDisk]:
        return ()

    @staticmethod
    @override
    def environment(topology: Topology) -> Mapping[str, str | None]:
        return {}


MODULE = BareMetal()
