"""The Platform component, which provides the machines of a cluster."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property

import pulumi

from .images import BootImages
from .machine_secrets import MachineSecrets
from .nodes.guards import ErasureGuard
from .runtime.sdk import run_blocking, stand_for
from .update.machines import create_machines, move_nodes
from .update.own_parts import check_own_parts
from .update.shared import (
    begin_update,
    check_platform,
    machine_configs,
    machine_guards,
    platform_args,
    update_for,
    with_rotations,
)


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
        self._cluster_update = update = update_for("Platform", opts)
        is_child = args.secrets in update.cluster._childResources
        if not (args.secrets is update.own_secrets if update.own_secrets else is_child):
            raise pulumi.RunError(
                "PlatformArgs.secrets: the cluster has not checked these secrets; pass them to it as"
                " ClusterArgs(secrets=...), or make it their parent"
            )
        check_own_parts(update.change.plan, args.secrets, args.images)
        run_blocking(self._register(name, args, opts))

    async def _register(self, name: str, args: PlatformArgs, opts: pulumi.ResourceOptions | None) -> None:
        update, images = self._cluster_update, args.images
        cluster, change = update.cluster, update.change
        secrets = with_rotations(change, args.secrets, update.loader.bring_up)
        configs = machine_configs(change.plan, secrets)
        targets = await begin_update(cluster, change, initial=args.secrets, secrets=secrets, configs=configs)
        await images.wait_until_registered()  # on bare metal, and for an upgrade, no resource depends on a schematic

        erasures = ErasureGuard(change.deployed.resources.entries, change.guarded_data)
        guards = pulumi.ResourceOptions(
            transformations=machine_guards(change, erasures), depends_on=list(change.plan.dependencies)
        )
        options = pulumi.ResourceOptions.merge(opts, guards)
        platform = change.module.Platform(name, platform_args(change, images, update.network), options)
        stand_for(self, platform)  # Each platform has a type token of its own.
        self._shared = await check_platform(
            change, targets, platform, provider=update.provider, images=images, erasures=erasures
        )
        moved = await move_nodes(change, self._shared)
        self._machines = await create_machines(cluster, change, self._shared, moved)
        self.machines = {name: machine.resources for name, machine in self._machines.provisioned.items()}

    @cached_property
    def addresses(self) -> Mapping[str, pulumi.Output[str]]:
        """The address of each node."""
        return {name: pulumi.Output.from_input(it.address) for name, it in self._machines.provisioned.items()}
