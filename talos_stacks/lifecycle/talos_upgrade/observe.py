"""Observe the state of a node and its Kubernetes Node during a Talos upgrade."""

from dataclasses import replace
from functools import partial

from talos_stacks.clients.talos import Client, Code, NotReady, TalosError
from talos_stacks.clients.talos.decode import installs_unattended
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import READY, Unmet, in_maintenance
from talos_stacks.lifecycle.health.polling import FAST_BACKOFF, WaitOptions, label, poll_until
from talos_stacks.lifecycle.health.probes import NODE_PROBE
from talos_stacks.lifecycle.health.reconfigure import reconfigure_hint
from talos_stacks.lifecycle.node.annotations import CORDON, Marker, marker_in
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.lifecycle.talos_upgrade.steps import UpgradeObservation, is_ready
from talos_stacks.machinery.releases.talos_features import has_lifecycle_service
from talos_stacks.machinery.releases.versions import parse_tag

_READY_BACKOFF = replace(FAST_BACKOFF, longest=0.1)
"""The next node waits for this one, and a poll only reads one small resource."""
_REVERT_HINT = "revert the change and run `talos-stacks up`, which rolls the node back"
_REPAIR_HINT = "Talos is installed only on a ready node, so repair it first (docs/reference/upgrades.md#rollbacks)"


class Observer:
    """Polls one node. On timeout, every method raises NotReady with the last observation."""

    def __init__(
        self,
        release: TalosInstallation,
        client_pool: ClientPool,
        node: MachineNode,
        wait_options: WaitOptions,
        *,
        adopt: bool,
    ) -> None:
        """``adopt`` means that the node is not in the Pulumi state yet."""
        self._release = release
        self._machine = release.machine
        self._client_pool = client_pool
        self._node = node
        self._wait_options = wait_options
        self._adopt = adopt
        self._has_failed_target = False

    async def observe(self) -> UpgradeObservation | None:
        """Return the node's state, or None if it is being adopted and is in maintenance mode.

        Raises OperationError for any other node in maintenance mode.
        """

        async def probe() -> UpgradeObservation | Unmet | None:
            try:
                return await self._observe()
            except TalosError as error:
                if not await in_maintenance(self._client_pool, self._machine):
                    return Unmet(error.message, error.hint, "the Talos API to respond")
                if not self._adopt:
                    raise OperationError(
                        f"{label(self._machine)}: the node is in maintenance mode, because it was reset or reinstalled;"
                        f" {reconfigure_hint(self._machine.name)}"
                    ) from None
                return None

        try:
            return await poll_until(self._machine, probe, self._wait_options)
        except NotReady as error:
            if self._has_failed_target:  # Kubernetes is down with this control plane, so its marker cannot be read.
                error.hint = _REVERT_HINT
            raise

    async def wait_until_ready(self, marker: Marker | None) -> None:
        """Wait until the node has finished booting, and is as ready as before the marker's installation."""
        hint = _REVERT_HINT if marker and marker.image == self._release.image else _REPAIR_HINT

        async def check(client_pool: ClientPool, machine: Addressable) -> Unmet | None:
            if is_ready(await (await self._client()).machine_status(), marker):
                return None
            unmet = await READY.check(client_pool, machine)
            return unmet and replace(unmet, hint=hint)

        probe = partial(replace(READY, check=check).unmet, self._client_pool, self._machine)
        await poll_until(self._machine, probe, replace(self._wait_options, backoff=_READY_BACKOFF))

    async def wait_for_installer(self) -> None:
        """Wait until no installer is running. The probe is an install without an image, which Talos always rejects."""

        async def probe() -> Unmet | None:
            try:
                await (await self._client()).install("")
            except TalosError as error:
                if error.code is not Code.INVALID_ARGUMENT:
                    return Unmet(error.message, error.hint, "the installer to finish")
            return None

        await poll_until(self._machine, probe, self._wait_options)

    async def _observe(self) -> UpgradeObservation:
        client = await self._client()
        tag, schematic, boot = (await client.version()).tag, await client.schematic(), await client.boot_id()
        status = await client.machine_status()
        is_target = self._release.is_met_by(tag, schematic)
        self._has_failed_target = is_target and self._release.is_control_plane and not is_ready(status, None)
        marker, cordoned = await self._read_annotations(fail_fast=self._adopt and is_target)
        version = parse_tag(tag)
        lifecycle = version is None or has_lifecycle_service(version)
        if lifecycle and not is_target:
            lifecycle = not await client.passes_kernel_arguments()
        # With an UnattendedInstallConfig, Talos accepts a staged upgrade, reboots, and skips the installation
        # (Talos v1.14.0-rc.1, Install in v1alpha1_sequencer.go).
        must_stage = self._release.staged and not is_target
        can_stage = not (must_stage and installs_unattended(await client.machine_configuration()))
        ready, unmet = is_ready(status, marker), tuple(name for name, _ in status.unmet)
        return UpgradeObservation(
            tag, schematic, boot, status.stage, ready, marker, cordoned, lifecycle, can_stage, unmet
        )

    async def _read_annotations(self, *, fail_fast: bool) -> tuple[Marker | None, bool]:
        """Return the Node's marker and cordon. With ``fail_fast``, give up quickly: an adopted cluster may be down."""
        try:
            node = await self._node.read(NODE_PROBE if fail_fast else None)
        except NotReady:
            if fail_fast:
                return None, False
            raise
        return (marker_in(node.annotations), CORDON in node.annotations) if node else (None, False)

    async def _client(self) -> Client:
        return await self._client_pool.client(self._machine)
