"""The gates that reach the machines and compare configs with their disks and links, before anything is changed."""

import asyncio
from collections.abc import Collection, Iterable
from functools import partial

import pulumi

from talos_stacks.clients.talos import Code, NotReady, TalosError, address_map
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.concurrency import Once
from talos_stacks.lifecycle.health.conditions import API_RESPONDS, in_maintenance
from talos_stacks.lifecycle.health.installation import may_reconfigure
from talos_stacks.lifecycle.health.polling import label, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.config_trial import settled_configs
from talos_stacks.lifecycle.node.direct_route import (
    check_route_to_new_machines,
    describe_missing_route,
    without_direct_route,
)
from talos_stacks.lifecycle.updates.admin_credentials import admin_candidates
from talos_stacks.lifecycle.updates.pending import PendingChanges
from talos_stacks.project.inventory import InventoryError
from talos_stacks.state.deployed import DeployedState
from talos_stacks.topology import Node, Topology
lazy from talos_stacks.lifecycle.inspection.fit import Fit, changes_hardware_use, check_fit, seals_tpm_key

from ..relay.trust import NodeTrust
from ..runtime.sdk import is_dry_run
from .context import RolloutContext, RolloutPart

_CONCURRENCY = 20
_HOTPLUG_SECONDS = 15.0
"""How long a VM may take to see a disk or a network device that the platform has just attached."""


class HardwareGate(RolloutPart):
    """Checks all new bare-metal nodes before the first of them is configured, and all running ones before a change.

    A machine that cannot be checked that early is checked right before its own config: one that still runs kubeadm or
    has yet to be reset, a VM whose devices change in this update, and a node that first gets another image. A new
    VM is checked only if it has a TPM key, which needs Secure Boot. A machine in maintenance mode must be the one that
    `discover` has recorded, before it gets even the dry run of a config.
    """

    def __init__(self, context: RolloutContext) -> None:
        super().__init__(context)
        self._trust = NodeTrust(self._topology, self._state)
        self._recorded = context.recorded
        self._slots = asyncio.Semaphore(_CONCURRENCY)
        self._checked: set[tuple[str, bool]] = set()
        self._reinstalled: set[str] = set()
        self._reported: set[str] = set()
        self._errors_of_new_nodes = Once(self._check_new_nodes)
        self._errors_of_running_nodes = Once(self._check_running_nodes)

    def expect_wipe(self, node: Node) -> None:
        """Note that a new node's earlier installation is wiped once the check has passed."""
        self._reinstalled.add(node.name)

    async def check_all(self, node: Node, *, is_new: bool) -> None:
        """Check all new nodes or all running ones, once per update. Raises RunError with every fault."""
        find_errors = self._errors_of_new_nodes if is_new else self._errors_of_running_nodes
        self._reject(node, await find_errors())

    async def check(self, node: Node, *, is_new: bool) -> None:
        """Check a node that `check_all` could not check, and identify a new one again. Raises RunError."""
        if (node.name, is_new) not in self._checked:
            self._reject(node, await self._check(node, is_new=is_new, wait=True))
        elif is_new:  # Its address may have passed to another machine while the nodes before it joined.
            self._reject(node, await self._identify_again(node))

    async def fits(self, node: Node) -> bool:
        """Return whether a running node passes the check now. If not, `check` repeats it later."""
        if errors := await self._check(node, is_new=False, wait=True):
            self._checked.discard((node.name, False))
        return not errors

    def _reject(self, node: Node, errors: str) -> None:
        if errors in self._reported:
            raise pulumi.RunError(
                progress.consequence(f"{node.name} was not changed because the hardware check failed")
            )
        if errors:
            self._reported.add(errors)
            raise pulumi.RunError(
                f"the hardware check failed, so no config was applied to these nodes:\n{errors}\n"
                "see docs/how-to/bare-metal.md#the-hardware-check"
            )

    async def _check_new_nodes(self) -> str:
        configured = self._state.configured
        running = configured & self._state.joined
        nodes = (node for node in self._bare_metal() if node.name not in running)
        kubeadm = {old.address for old in self._topology.migration.kubeadm.nodes} if self._topology.migration else set()
        checks = (
            self._check(node, is_new=True, wait=not self._topology.migration and node.name not in configured)
            for node in nodes
            if node.address not in kubeadm
        )
        return "\n".join(filter(None, await asyncio.gather(*checks)))

    async def _check_running_nodes(self) -> str:
        # Another image may have the driver that a device needs, and accept other documents.
        pending = PendingChanges(self._topology, self._state)
        nodes = (node for node in self._bare_metal() if not pending.talos_upgrade(node))
        checks = (self._check(node, is_new=False, wait=False) for node in nodes)
        return "\n".join(filter(None, await asyncio.gather(*checks)))

    def _bare_metal(self) -> Iterable[Node]:
        return (node for node in self._topology.nodes if not node.is_vm)

    async def _check(self, node: Node, *, is_new: bool, wait: bool) -> str:
        """Return a node's errors with its hardware, or an empty string. Without ``wait``, skip a silent machine."""
        config = await self._registry.config_of(node.name)
        if is_new and node.is_vm and not seals_tpm_key(self._topology, node, config):
            return ""
        applied = "" if is_new or node.name not in self._state.nodes else self._state.nodes[node.name].text
        if not config or not (is_new or (applied and changes_hardware_use(applied, config))):
            return ""
        fit: Fit | None = None

        async def probe() -> Unmet | None:
            nonlocal fit
            async with self._slots:
                result = await self._read(client_pool, node, config, applied)
            if isinstance(result, Unmet):
                return result if wait else None
            fit = result
            if fit and fit.errors and applied and not node.selected_disk:
                return Unmet(str(fit.errors[0]), "", "its new devices", final_after=_HOTPLUG_SECONDS)
            return None

        try:
            async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                await poll_until(node, probe, self._wait_options)
        except NotReady as error:
            if fit is None:
                return str(error)
        if not fit:
            return ""
        self._checked.add((node.name, is_new))
        return _report(node, fit)

    async def _identify_again(self, node: Node) -> str:
        try:
            async with self._wait_options.client_pool(await self._credentials()) as client_pool:
                await poll_until(node, partial(self._identify, client_pool, node), self._wait_options)
        except NotReady as error:
            return str(error)
        return ""

    async def _identify(self, client_pool: ClientPool, node: Node) -> Unmet | None:
        try:
            return await self._recorded.unmet(client_pool, node) if self._recorded else None
        except InventoryError as error:
            raise pulumi.RunError(f"{node.name} got no config, because {error}") from None

    async def _read(self, client_pool: ClientPool, node: Node, config: str, applied: str) -> Fit | Unmet | None:
        """Return None for a new node that is already configured, and for a running one that was reset."""
        is_in_maintenance = await in_maintenance(client_pool, node)
        if not is_in_maintenance and (unmet := await API_RESPONDS.unmet(client_pool, node)):
            return unmet
        was_reset = applied and is_in_maintenance
        is_already_configured = not applied and not is_in_maintenance
        if was_reset or is_already_configured:
            return None
        if is_in_maintenance and (unmet := await self._identify(client_pool, node)):
            return unmet
        client = await (client_pool.client(node) if applied else client_pool.anonymous(node))
        # Maintenance mode cannot be verified, so a dry run needs the same trust as an apply.
        dry_run = bool(applied) or await self._trust.allows_unverified(node, await self._credentials())
        try:
            if applied and isinstance(configs := await settled_configs(client), Unmet):
                return configs  # A dry run would stop the timer of a trial.
            reinstalls = not applied and node.name in self._reinstalled
            return await check_fit(
                client,
                self._topology,
                node,
                config,
                applied=applied,
                dry_run=bool(dry_run),
                reinstalls=reinstalls,
                rejoins=node.name in self._state.nodes,
            )
        except TalosError as error:
            if error.code in (Code.UNIMPLEMENTED, Code.UNKNOWN) and not dry_run:
                return None  # This is not Talos. The relay rejects it, and says why.
            return Unmet(error.message, error.hint, "the machine to list its disks and links")


def _report(node: Node, fit: Fit) -> str:
    for fault in fit.faults:
        if not fault.blocks:
            pulumi.log.warn(f"{node.name}: {fault}")
    lines = [*(f"{label(node)}: {fault}" for fault in fit.errors), *(f"  {line}" for line in fit.describe_hardware())]
    return "\n".join(lines) if fit.errors else ""


async def require_direct_routes(topology: Topology, state: DeployedState, rejoining: Collection[str]) -> None:
    """Raise ``pulumi.RunError`` if a new or replaced node has no direct route.

    A preview contacts no node. Before the first update, it warns if this host's routes do not lead to the nodes.
    """
    is_first_update = not state.nodes and not state.is_bootstrapped
    if is_dry_run():
        if is_first_update and (warning := check_route_to_new_machines(topology)):
            pulumi.log.warn(str(warning))
        return
    if is_first_update:
        address_map.use_route_hint(f"if this computer has no route to the nodes: {topology.platform.route_hint}")
    trust = NodeTrust(topology, state)
    again = {*rejoining, *trust.replaced, *filter(may_reconfigure, state.nodes)}
    new = {node.name for node in topology.nodes if node.name not in state.nodes and trust.is_unconfigured(node)}
    nodes = [node for node in topology.nodes if node.name in again | new and not node.hold]
    if missing := await without_direct_route(nodes, topology, lambda: admin_candidates(state)):
        error = describe_missing_route(missing, "a machine in maintenance mode")
        raise pulumi.RunError(f"{error}\nhint: {topology.platform.route_hint}")
