"""Upgrade Talos on one node: observe its state, take the next step, and repeat."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import partial

from talos_stacks.clients.talos import Client, Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.decode import installs_unattended
from talos_stacks.clients.talos.errors import INTERRUPTED, redact
from talos_stacks.clients.talos.models import InstallResult
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.health.conditions import READY, describe_stage, in_maintenance
from talos_stacks.lifecycle.health.installation import diskless_tpm_volume, reconfigure_hint
from talos_stacks.lifecycle.health.polling import (
    FAST_BACKOFF,
    NODE_PROBE,
    Report,
    WaitOptions,
    assume,
    label,
    poll_until,
    report_heartbeats,
    retry_unknown,
    wait_for_api,
)
from talos_stacks.lifecycle.health.pulling import explain_failed_pull, registry_hint
from talos_stacks.lifecycle.health.quorum import is_outage_accepted
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, Marker, Phase, marker_in
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, operation_context
from talos_stacks.lifecycle.node.outage import Action, Disruption, NodeOutage
from talos_stacks.lifecycle.node.reboot import NodeReboot
from talos_stacks.lifecycle.node.spec import PriorState
from talos_stacks.lifecycle.talos_upgrade.spec import TalosInstallation
from talos_stacks.lifecycle.talos_upgrade.steps import UpgradeObservation, UpgradeStep, is_ready, is_staged, next_step
from talos_stacks.machinery.releases.compatibility import upgrade_path_error
from talos_stacks.machinery.releases.talos_features import has_lifecycle_service, waits_for_tpm_lock
from talos_stacks.machinery.releases.versions import parse_tag

_READY_BACKOFF = replace(FAST_BACKOFF, longest=0.1)
"""The next node waits for this one, and a poll only reads one small resource."""
_REVERT_HINT = "revert the change and run `talos-stacks up`, which rolls the node back"
_AGAIN_HINT = "it has booted the version that an unfinished update installed; run `talos-stacks up` to roll it back"
_REPAIR_HINT = "Talos is installed only on a ready node, so repair it first (docs/how-to/upgrade.md#roll-back-talos)"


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
            status = await (await client_pool.client(machine)).machine_status()
            return None if is_ready(status, marker) else Unmet(describe_stage(status), hint)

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


BeforeReboot = Callable[[NodeReboot, PriorState], Awaitable[None]]
_BOOT_PARTITION_HINT = (
    "a node that was installed before Talos 1.11 has only about 1,000 MiB for its boot files, so use fewer extensions,"
    " or reinstall the node, which erases its local data (docs/how-to/upgrade.md#if-the-installer-has-no-space)"
)
"""The size is from ``PartitionSizes`` in Talos's pkg/machinery/imager/quirks/quirks.go."""
_NOT_STAGED = (
    "rollout.staged does not apply, because Talos skips a staged upgrade on a node with an UnattendedInstallConfig;"
    " installing before the reboot"
)
_IMAGE_DELETED = "not found in containerd store"
"""Part of the error of an installation whose image is gone. The installer has not started then."""


async def upgrade_node(
    release: TalosInstallation,
    credentials: Credentials,
    report: Report,
    *,
    adopt: bool,
    in_shared_drain: BeforeReboot | None = None,
) -> Mapping[str, str]:
    """Upgrade the node, or resume its upgrade. Raises OperationError.

    ``adopt`` means that the node is not in the Pulumi state yet, so it may be in maintenance mode. Its first config
    installs the target, unless Talos is already on its disk. In that case the node joins with the version and schematic
    on its disk, which are returned. So does every node before the bootstrap. Otherwise the result is empty.

    ``in_shared_drain`` runs right before the reboot. After that reboot, it is the caller who uncordons the Node.
    """
    async with operation_context(release.timeout, credentials, report) as (client_pool, wait_options):
        upgrade = _Upgrade(release, client_pool, wait_options.with_pool(client_pool), in_shared_drain, adopt=adopt)
        return await upgrade.run()


class _Upgrade:
    """The upgrade of one node."""

    def __init__(
        self,
        release: TalosInstallation,
        client_pool: ClientPool,
        wait_options: WaitOptions,
        before_reboot: BeforeReboot | None,
        *,
        adopt: bool,
    ) -> None:
        self._release = release
        self._machine = release.machine
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._report = wait_options.report
        self._outage = NodeOutage(release, client_pool, wait_options)
        self._node = self._outage.node
        self._node_reboot = self._outage.calls
        self._observer = Observer(release, client_pool, self._node, wait_options, adopt=adopt)
        self._before_reboot = before_reboot
        self._keeps_cordon = False
        self._lost_installer = False  # this update has already lost its connection to an installer once
        self._lost_image = False  # Talos has already deleted the installer image once during this update
        self._install_retries = wait_options.attempts  # for installation requests that were never sent
        self._has_started = False  # this update has requested an installation
        self._is_on_abandoned = False  # this update has booted an installation of another image, which is not ready yet
        self._steps: Mapping[UpgradeStep, Callable[[UpgradeObservation], Awaitable[None]]] = {
            UpgradeStep.WAIT: self._wait,
            UpgradeStep.INSTALL: self._install,
            UpgradeStep.LEGACY_UPGRADE: self._legacy_upgrade,
            UpgradeStep.AWAIT_INSTALLER: self._resume_installation,
            UpgradeStep.REBOOT: self._reboot,
            UpgradeStep.FINISH: self._finish,
            UpgradeStep.ROLLED_BACK: self._rolled_back,
        }

    async def run(self) -> Mapping[str, str]:
        if self._release.is_before_bootstrap:
            is_new = await wait_for_api(self._machine, self._client_pool.credentials, wait_options=self._wait_options)
            return await self._installed_on_disk(is_configured=not is_new)
        try:
            return await self._take_steps()
        except NotReady as error:
            if self._is_on_abandoned:  # Only a preview checks that a rollback is safe for etcd.
                error.hint = _AGAIN_HINT
            raise

    async def _take_steps(self) -> Mapping[str, str]:
        while observed := await self._observer.observe():
            step = next_step(self._release, observed)
            self._is_on_abandoned &= step is UpgradeStep.WAIT
            if step is UpgradeStep.NOTHING:
                return {}
            if step is UpgradeStep.FINISH and self._keeps_cordon:
                await self._node.annotate({ANNOTATION: None})
                return {}
            self._report(progress.step(self._machine, step.value, f"running {observed.version}"))
            await self._steps[step](observed)
        return await self._installed_on_disk()

    async def _installed_on_disk(self, *, is_configured: bool = False) -> Mapping[str, str]:
        """Return what a node that has yet to join has on disk, if that is known and is not the target."""

        async def query() -> dict[str, str] | Unknown:
            try:
                client = await (self._client() if is_configured else self._client_pool.anonymous(self._machine))
                if not any(disk.system_disk for disk in await client.disks()):
                    return {}
                return {"version": (await client.version()).tag, "schematic": await client.schematic()}
            except TalosError as error:
                return Unknown.from_error(error)

        consequence = (
            f"{label(self._machine)}: may join with another Talos version, which the next `up` upgrades,"
            " because its disk cannot be checked"
        )
        installed = assume(await retry_unknown(query, self._wait_options), {}, self._report, consequence)
        if not installed or self._release.is_met_by(**installed):
            return {}
        message = f"joins with {installed['version']}, which is already on its disk; the next `up` upgrades it"
        self._report(progress.notice(self._machine, message))
        return installed

    async def _wait(self, observed: UpgradeObservation) -> None:
        await self._observer.wait_until_ready(observed.marker)

    async def _install(self, observed: UpgradeObservation) -> None:
        """Install only after the quorum check and the drain, because any power failure would boot the new version."""
        self._check_path(observed)
        await self._check_volumes()
        if self._release.staged:
            self._report(progress.notice(self._machine, _NOT_STAGED))
        client = await self._client()
        await self._pull(client)
        async with self._outage.drained(Disruption.UPGRADE):
            await self._pull(client)  # Talos deletes an image an hour after its first pull, which may be during a drain
            await self._install_with(client, observed)

    async def _install_with(self, client: Client, observed: UpgradeObservation) -> None:
        self._has_started = True
        await self._mark(Phase.INSTALLING, observed)
        try:
            async with self._heartbeat(f"installing {self._release.version}"):
                installed = await client.install(self._release.image, timeout=self._release.timeout)
        except TalosError as error:
            if error.may_have_taken_effect:
                self._on_lost_installer(error)
                return
            if error.code in INTERRUPTED and self._install_retries:
                self._install_retries -= 1
                await self._node.annotate({ANNOTATION: None})  # or the next step would reboot, with nothing installed
                return
            await self._node.finish()
            if _IMAGE_DELETED not in error.message or self._lost_image:
                raise
            self._lost_image = True  # deleted right after the pull found it: the next step pulls it again
            return
        if installed.exit_code != 0:
            await self._node.finish()
            is_full = any("no space left on device" in line.lower() for line in installed.last_lines)
            hint = _BOOT_PARTITION_HINT if is_full else "fix the cause and run `up` again"
            raise OperationError(
                f"{label(self._machine)}: {_describe_failure(installed)}; the node still runs {observed.version};"
                f" {hint}"
            )
        await self._mark(Phase.INSTALLED, observed)

    def _on_lost_installer(self, error: TalosError) -> None:
        """Tolerate a lost connection to the installer. The reboot shows whether it has succeeded.

        Raises OperationError the second time, or a proxy that cuts all long calls would cause endless reboots.
        """
        if self._lost_installer:
            raise OperationError(
                f"{label(self._machine)}: lost the connection to the installer twice, and the first attempt installed"
                f" nothing: {error.message}; check for a proxy or firewall that cuts long calls, or run `up` from a"
                " host closer to the node"
            )
        self._lost_installer = True

    async def _resume_installation(self, observed: UpgradeObservation) -> None:
        """Wait for an installer whose result is unknown, and reboot as if it had succeeded.

        If it failed, the node boots its old version and is installed again. Installing again before the reboot could
        delete the running version.
        """

        await self._observer.wait_for_installer()
        await self._reboot(observed)

    async def _reboot(self, observed: UpgradeObservation) -> None:
        await self._take_down(
            lambda: self._node_reboot.reboot(observed.boot),
            lambda: self._node_reboot.wait_for_reboot(observed.boot),
        )
        self._is_on_abandoned = observed.marker is not None and observed.marker.image != self._release.image

    async def _legacy_upgrade(self, observed: UpgradeObservation) -> None:
        """Use the legacy Upgrade call, which installs and reboots. Its response guarantees neither."""
        self._check_path(observed)
        await self._check_volumes()
        staged = is_staged(self._release, observed)
        if observed.marker is None:  # otherwise an interrupted run has pulled, and the node may be about to reboot
            await self._pull(await self._client())  # the call pulls too, but only after the Node is drained
        await self._take_down(
            lambda: self._request_upgrade(observed, staged=staged),
            lambda: self._node_reboot.wait_for_reboot(observed.boot, talos_drains=not staged),
        )

    async def _take_down(self, action: Action, until: Action) -> None:
        async def act() -> None:
            if self._before_reboot:
                await self._before_reboot(self._node_reboot, self._outage.prior)
                self._keeps_cordon = True
            await action()

        await self._outage.take_down(Disruption.UPGRADE, act, until)

    async def _mark(self, phase: Phase, observed: UpgradeObservation) -> None:
        await self._node.set_marker(Marker(phase, observed.boot, self._release.image, observed.unmet, observed.version))

    async def _request_upgrade(self, observed: UpgradeObservation, *, staged: bool) -> None:
        self._has_started = True
        await self._mark(Phase.UPGRADING, observed)
        accept_loss = self._release.accept_quorum_loss
        force = accept_loss and is_outage_accepted(self._release.control_planes, accept_loss=accept_loss)

        def upgrade(client: Client) -> Awaitable[str]:
            image, timeout = self._release.image, self._release.timeout
            return client.upgrade(
                image, stage=staged, force=force, power_cycle=self._release.power_cycle, timeout=timeout
            )

        try:
            async with self._heartbeat(f"upgrading to {self._release.version}"):
                await self._node_reboot.call_until_accepted(upgrade, unless=observed.boot)
        except TalosError:
            await self._node.finish()
            raise
        except NotReady as error:
            if not await self._is_same_boot(observed.boot):
                raise
            raise OperationError(
                f"{label(self._machine)}: did not accept the upgrade within {self._release.timeout:.0f} s, although the"
                f" node answers; Talos pulls {self._release.image} first:"
                f" {registry_hint(self._machine.address, self._release.image)}"
            ) from error

    async def _is_same_boot(self, boot: str) -> bool:
        """Return whether the node responds with this boot ID and is not going down."""
        try:
            client = await self._client()
            return await client.boot_id() == boot and not (await client.machine_status()).stage.is_going_down
        except TalosError:
            return False

    async def _finish(self, _: UpgradeObservation) -> None:
        await self._node.finish()
        await self._node.wait_for_workload()

    async def _rolled_back(self, observed: UpgradeObservation) -> None:
        """Report a rollback. Raises OperationError, unless it was an earlier update's attempt, which is retried."""
        await self._node.finish()
        booted, wanted = observed.version, self._release.version
        if booted == wanted:
            booted, wanted = f"its old image of {booted}", self._release.image
        problem = (
            f"{label(self._machine)}: rebooted into {booted} instead of {wanted}:"
            " Talos rolled back, or the installer failed"
        )
        if not self._has_started:
            return self._report(f"{problem} in an earlier update")
        raise OperationError(
            f"{problem}; the cause is only on the node's console or in its remote kernel logs, because `talosctl"
            " dmesg` starts at the current boot; fix it and run `up` again. If the installer had no space left:"
            f" {_BOOT_PARTITION_HINT}"
        )

    async def _check_volumes(self) -> None:
        """Raise OperationError if the new version would never start the kubelet."""
        target = parse_tag(self._release.version)
        if target and waits_for_tpm_lock(target) and (volume := await diskless_tpm_volume(await self._client())):
            raise OperationError(
                f"{label(self._machine)}: not upgraded, because volume {volume} has a TPM key and finds no disk, and"
                f" Talos {target} starts the kubelet only when such a volume is ready; attach its disk, or correct or"
                " remove the volume in an update before the upgrade"
            )

    def _check_path(self, observed: UpgradeObservation) -> None:
        if problem := upgrade_path_error(observed.version, self._release.version):
            raise OperationError(f"{label(self._machine)}: cannot install {self._release.version}: {problem}")

    async def _pull(self, client: Client) -> None:
        try:
            async with self._heartbeat(f"pulling {self._release.image}"):
                await client.pull(self._release.image, timeout=self._release.timeout)
        except TalosError as error:
            if error.code is Code.NOT_FOUND:
                raise OperationError(
                    f"{label(self._machine)}: image {self._release.image} not found; check that the"
                    " version and its extensions exist and that the node can reach the registry"
                ) from None
            if failure := await explain_failed_pull(self._client_pool, self._machine, self._release.image, error):
                raise OperationError(f"{label(self._machine)}: {failure}") from None
            raise

    def _heartbeat(self, what: str) -> AbstractAsyncContextManager[None]:
        return report_heartbeats(self._report, partial(progress.heartbeat, self._machine, what))

    async def _client(self) -> Client:
        return await self._client_pool.client(self._machine)


def _describe_failure(installed: InstallResult) -> str:
    code = "without an exit code" if installed.exit_code is None else f"with exit code {installed.exit_code}"
    return f"the installer failed {code}: {redact('; '.join(installed.last_lines)) or 'no output'}"
