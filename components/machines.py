"""The Platform component, which provides the machines of a cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

import pulumi

from .images import BootImages
from .machine_secrets import MachineSecrets
from .runtime.sdk import run_blocking, stand_for
from .update.machines import create_machines, move_nodes
from .update.own_parts import check_own_parts
from .update.shared import ClusterUpdate, register_shared, update_for


@dataclass(frozen=True)
class PlatformArgs:
    """The arguments of ``Platform``. The topology is that of its parent."""

    secrets: MachineSecrets
    """The secrets with which a node is checked and drained before its machine changes."""
    images: BootImages
    """The images that the machines boot."""


class Platform(pulumi.ComponentResource):
    """The machines on Proxmox VE, OpenStack, Scaleway or bare metal, as the topology's ``platform`` says.

    Its parent must be a ``ClusterBase``. A machine changes only behind the gates of the rollout.
    """

    machines: Mapping[str, Sequence[pulumi.Resource]]
    """The resources of each node's machine. A bare-metal node has none."""

    def __init__(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        """Raise ``pulumi.RunError`` if the platform cannot make the requested change."""
        update = update_for("Platform", opts)
        is_child = args.secrets in update.cluster._childResources
        if not (args.secrets is update.own_secrets if update.own_secrets else is_child):
            raise pulumi.RunError(
                "PlatformArgs.secrets: the cluster has not checked these secrets; pass them to it as"
                " ClusterArgs(secrets=...), or make it their parent"
            )
        check_own_parts(update.change.plan, args.secrets, args.images)
        run_blocking(self._register(update, name, args, opts))

    async def _register(
        self, update: ClusterUpdate, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None
    ) -> None:
        self._shared = await register_shared(update, name, args.secrets, args.images, opts)
        stand_for(self, self._shared.platform)  # Each platform has a type token of its own.
        moved = await move_nodes(update.change, self._shared)
        self._machines = await create_machines(update.cluster, update.change, self._shared, moved)
        self.machines = {name: machine.resources for name, machine in self._machines.provisioned.items()}

    @cached_property
    def addresses(self) -> Mapping[str, pulumi.Output[str]]:
        """The address of each node."""
        return {name: pulumi.Output.from_input(it.address) for name, it in self._machines.provisioned.items()}
