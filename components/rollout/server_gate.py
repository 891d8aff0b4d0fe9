"""The gate that boots the servers of new nodes through their BMCs, and ejects the ISOs after the installation."""

import asyncio
import contextlib
from collections.abc import Sequence
from functools import partial

import pulumi

from talos_stacks.clients.talos import NotReady
from talos_stacks.core import progress
from talos_stacks.core.concurrency import Once
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.polling import label
from talos_stacks.platforms.bare_metal.servers import describe_boot
from talos_stacks.topology import Node
from talos_stacks.topology.platforms import platform_secrets
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of
lazy from talos_stacks.lifecycle.servers import (
    ServerControl,  # needs sushy, and no preview contacts a BMC
    boot_together,
    run_all,
)

from ..relay.trust import NodeTrust
from ..runtime.messages import as_run_error
from ..runtime.sdk import is_dry_run
from .context import RolloutContext, RolloutPart
from .gates import Gates


class ServerGate(RolloutPart):
    """Boots all new servers together before the first of them is configured, and a replaced one after its removal.

    Only a node that may get a config in maintenance mode is ever booted. The BMC of a running node is not contacted.
    """

    def __init__(self, context: RolloutContext, gates: Gates, trust: NodeTrust, config: pulumi.Config) -> None:
        """``config`` has the credentials of the BMCs."""
        super().__init__(context)
        self._probe, self._hardware, self._trust, self._config = gates.probe, gates.hardware, trust, config
        self._nodes = [node for node in self._topology.nodes if bmc_of(node)]
        new = [node for node in self._nodes if node.name not in self._state.configured]
        self._announced = [node for node in new if trust.is_unconfigured(node)]
        together = [] if self._topology.migration else new  # a server may still run kubeadm
        self._boot_together = Once(partial(self._boot, together))
        self._boots = {node.name: Once(partial(self._boot, [node])) for node in self._nodes if node not in together}
        self._joining: set[str] = set()
        self._reported: set[str] = set()

    def announce(self) -> pulumi.ResourceHookBinding:
        """Name each server that the update erases. Return the hook for a node's Release and its first config."""
        for node in self._announced:
            pulumi.log.warn(f"{label(node)}: {describe_boot(node)}")
        for node in self._retired():
            pulumi.log.info(progress.activity(node, "its server is powered off if it is in maintenance mode"))
        if not self._nodes:
            return pulumi.ResourceHookBinding()
        return pulumi.ResourceHookBinding(before_create=[pulumi.ResourceHook("boot servers", self._before_create)])

    def after_cleanup(
        self, resources: Sequence[pulumi.Input[pulumi.Resource]]
    ) -> pulumi.Input[Sequence[pulumi.Input[pulumi.Resource]]]:
        """Return the kubeconfig's dependencies, once the ISOs are ejected and the retired servers are off.

        An update that was interrupted before then has not added its new nodes to these dependencies in the state.
        """
        if is_dry_run() or not (self._nodes or self._retired()):
            return resources

        async def resolve() -> Sequence[pulumi.Input[pulumi.Resource]]:
            _, errors = await run_all([*map(self._eject, self._nodes), *map(self._power_off, self._retired())])
            for error in errors:
                pulumi.log.warn(error)
            return resources

        return pulumi.Output.from_input(resolve())

    async def _before_create(self, args: pulumi.ResourceHookArgs) -> None:
        errors = await self._boot_together() or (await self._boots[args.name]() if args.name in self._boots else "")
        if errors in self._reported:
            raise pulumi.RunError(
                progress.consequence(f"{args.name} was not changed because a server could not be booted")
            )
        if errors:
            self._reported.add(errors)
            raise pulumi.RunError(errors)
        node = self._topology.node(args.name)
        if bmc_of(node) and self._trust.is_unconfigured(node) and node.name not in self._joining:
            self._joining.add(node.name)
            await self._prepare_installation(node)

    async def _prepare_installation(self, node: Node) -> None:
        """This precedes the node's Release, which would otherwise report an earlier installation as its version."""

        async def check_hardware() -> None:
            await self._hardware.check_all(node, is_new=True)
            await self._hardware.check(node, is_new=True)

        with as_run_error(OperationError):
            await (await self._control(node)).prepare_installation(check_hardware)

    async def _boot(self, nodes: Sequence[Node]) -> str:
        credentials = await self._credentials()
        allowed = await asyncio.gather(*(self._trust.allows_unverified(node, credentials) for node in nodes))
        servers = {await self._control(node): bool(ok) for node, ok in zip(nodes, allowed, strict=True)}
        if failure := await boot_together(servers):
            return failure
        _, errors = await run_all(map(self._note_wipe, filter(self._trust.is_unconfigured, nodes)))
        return "\n".join(errors)

    async def _note_wipe(self, node: Node) -> None:
        if await (await self._control(node)).disk_to_wipe():
            self._hardware.expect_wipe(node)

    async def _eject(self, node: Node) -> None:
        urn, kubeconfig = await self._registry.applies[node.name].urn.future(), self._state.kubeconfig_resource
        if node.name in self._joining or kubeconfig is None or urn not in kubeconfig.dependencies:
            with contextlib.suppress(NotReady):  # the health gate reports it
                await self._probe.wait_until_installed(node)
                await (await self._control(node)).eject()

    async def _power_off(self, node: Node) -> None:
        await (await self._control(node)).power_off_retired()

    def _retired(self) -> list[Node]:
        """Return the nodes that have left the cluster earlier, and whose servers are to be off."""
        left = (node for node in self._topology.retiring if node.name not in self._state.memberships)
        in_use = {bmc.url for bmc in map(bmc_of, self._nodes) if bmc}
        return [node for node in left if (bmc := bmc_of(node)) and bmc.powers_off and bmc.url not in in_use]

    async def _control(self, node: Node) -> ServerControl:
        secrets = {it: await self._config.require_secret(it).future() or "" for it in platform_secrets(self._topology)}
        credentials = await self._credentials()
        return ServerControl(self._topology, node, secrets, credentials, self._wait_options, deployed=self._state.nodes)
