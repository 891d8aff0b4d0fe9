"""Bringing one machine to its release: one step after the other, each derived from what the machine says then."""

from collections.abc import Awaitable, Callable, Mapping
from contextlib import AbstractAsyncContextManager

from talos_stacks.clients.talos import Client, Code, Credentials, NotReady, TalosError
from talos_stacks.clients.talos.errors import CUT_OFF, redact
from talos_stacks.clients.talos.models import Installed
from talos_stacks.clients.talos.polling import Patience, Report, label, saying
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.clients.talos.pulling import explain_failed_pull, registry_hint
from talos_stacks.compatibility import refusal
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.annotations import Marker, Phase
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, at_work
from talos_stacks.lifecycle.node.reboot import GoingDown
from talos_stacks.lifecycle.talos_upgrade.observe import Observer
from talos_stacks.lifecycle.talos_upgrade.spec import Release
from talos_stacks.lifecycle.talos_upgrade.steps import Seen, Step, is_staged, next_step

_IMAGE_DELETED = "not found in containerd store"
"""Part of the error of an installation whose image is gone. The installer has not started then."""


async def bring(release: Release, credentials: Credentials, report: Report, *, adopt: bool) -> Mapping[str, str]:
    """Bring the machine to the release; return version and schematic where it runs another one all the same.

    ``adopt``: it is new to the state, so it may also wait for its first configuration. That installs what is wanted,
    but not beside a Talos that is on its disk: such a machine joins with what it has. Raises Refused.
    """
    async with at_work(release.timeout, credentials, report) as (fleet, patience):
        return await _Upgrade(release, credentials, fleet, patience.over(fleet), adopt=adopt).run()


class _Upgrade:
    """Owns the way of one machine."""

    def __init__(
        self,
        release: Release,
        credentials: Credentials,
        fleet: Fleet,
        patience: Patience,
        *,
        adopt: bool,
    ) -> None:
        self._release = release
        self._machine = release.machine
        self._fleet = fleet
        self._report = patience.report
        self._node = MachineNode(release, fleet, patience)
        self._down = GoingDown(release, self._node, credentials, fleet, patience)
        self._observer = Observer(release, fleet, self._node, patience, adopt=adopt)
        self._unseen = False  # whether this run has lost sight of an installer before
        self._lost_image = False  # whether Talos has deleted the installer image in this run before
        self._began = False  # whether this run has asked for an installation
        self._steps: Mapping[Step, Callable[[Seen], Awaitable[None]]] = {
            Step.WAIT: self._wait,
            Step.INSTALL: self._install,
            Step.UPGRADE: self._upgrade,
            Step.SETTLE: self._settle,
            Step.REBOOT: self._reboot,
            Step.FINISH: self._finish,
            Step.ROLLED_BACK: self._rolled_back,
        }

    async def run(self) -> Mapping[str, str]:
        """Take steps until there is nothing left to do."""
        while seen := await self._observer.look():
            step = next_step(self._release, seen)
            if step is Step.NOTHING:
                return {}
            self._report(f"{label(self._machine)}: it runs {seen.version}; next: {step.value}")
            await self._steps[step](seen)
        return await self._on_its_disk()

    async def _on_its_disk(self) -> Mapping[str, str]:
        """Ask a machine without a configuration; one that does not say is taken to have nothing."""
        wanted = {"version": self._release.version, "schematic": self._release.schematic}
        try:
            client = await self._fleet.anonymous(self._machine)
            if not any(disk.system_disk for disk in await client.disks()):
                return {}
            found = {"version": (await client.version()).tag, "schematic": await client.schematic()}
        except TalosError:
            return {}
        if found == wanted:
            return {}
        has = f"has {found['version']} on its disk, and joins with that"
        self._report(f"{label(self._machine)}: {has}; the next `up` upgrades it")
        return found

    async def _wait(self, _: Seen) -> None:
        await self._observer.until_it_runs()

    async def _install(self, seen: Seen) -> None:
        """Install only what may be booted: a machine that has to wait then would boot it whenever its power fails."""
        self._check_path(seen)
        if self._release.staged:
            self._report(
                f"{label(self._machine)}: rollout.staged does not apply, because Talos skips a staged upgrade on a node"
                " with an UnattendedInstallConfig; installing before the reboot"
            )
        client = await self._client()
        await self._pull(client)
        async with self._down.spared():
            await self._pull(client)  # Talos deletes an image an hour after its first pull, which may be during a drain
            await self._install_with(client, seen)

    async def _install_with(self, client: Client, seen: Seen) -> None:
        self._began = True
        await self._node.note(Marker(Phase.INSTALLING, seen.boot, self._release.image))
        try:
            async with self._saying(f"installing {self._release.version}"):
                installed = await client.install(self._release.image, timeout=self._release.timeout)
        except TalosError as error:
            if error.code in CUT_OFF:
                self._lost_sight(error)
                return
            await self._node.finish()
            if _IMAGE_DELETED not in error.message or self._lost_image:
                raise
            self._lost_image = True  # deleted right after the pull found it: the next step pulls it again
            return
        if installed.exit_code != 0:
            await self._node.finish()
            raise Refused(
                f"{label(self._machine)}: {_end(installed)}; it runs {seen.version} as before; mend what the installer"
                " names and run `up` again"
            )
        await self._node.note(Marker(Phase.INSTALLED, seen.boot, self._release.image))

    def _lost_sight(self, error: TalosError) -> None:
        """Let the installer go on: what became of it is looked for, by a reboot.

        Once a run: what cuts every long call would else reboot the machine again and again. Raises Refused.
        """
        if self._unseen:
            raise Refused(
                f"{label(self._machine)}: lost the connection to its installer twice, and after the first time nothing"
                f" was installed: {error.message}; see what ends long calls on the way there, such as a proxy, or run"
                " `up` from a place nearer to it"
            )
        self._unseen = True

    async def _settle(self, seen: Seen) -> None:
        """Wait for an installer whose end was not seen, and take it that it ended well.

        If it did not, the machine boots what it ran, and is installed then: a second installation before the reboot
        would delete what it runs.
        """

        await self._observer.until_no_installer()
        await self._reboot(seen)

    async def _reboot(self, seen: Seen) -> None:
        async with self._down.spared():
            await self._down.reboot(seen.boot)
        await self._down.until_rebooted(seen.boot)

    async def _upgrade(self, seen: Seen) -> None:
        """Use the older call: it installs and reboots, and its answer promises neither."""
        self._check_path(seen)
        staged = is_staged(self._release, seen)
        if seen.marker is None:  # otherwise an interrupted run has pulled, and the node may be about to reboot
            await self._pull(await self._client())  # the call pulls too, but only when the Node is drained already
        async with self._down.spared():
            await self._down.forfeit_leadership()
            await self._upgrade_out_of(seen.boot, staged=staged)
        await self._down.until_rebooted(seen.boot, talos_drains=not staged)

    async def _upgrade_out_of(self, boot: str, *, staged: bool) -> None:
        self._began = True
        await self._node.note(Marker(Phase.UPGRADING, boot, self._release.image))
        loss = self._release.accept_quorum_loss and sum(not each.retire for each in self._release.control_planes) == 2

        def upgrade(client: Client) -> Awaitable[str]:
            image, timeout = self._release.image, self._release.timeout
            return client.upgrade(image, stage=staged, force=loss, timeout=timeout)

        try:
            async with self._saying(f"upgrading to {self._release.version}"):
                await self._down.asked(upgrade, unless=boot)
        except TalosError:
            await self._node.finish()
            raise
        except NotReady as error:
            if not await self._is_still_in(boot):
                raise
            raise Refused(
                f"{label(self._machine)}: did not accept the upgrade within {self._release.timeout:.0f} s, although the"
                f" node answers; Talos pulls {self._release.image} first:"
                f" {registry_hint(self._machine, self._release.image)}"
            ) from error

    async def _is_still_in(self, boot: str) -> bool:
        """Tell whether the node answers from this boot and has not begun to end it."""
        try:
            client = await self._client()
            return await client.boot_id() == boot and not (await client.machine_status()).stage.ends
        except TalosError:
            return False

    async def _finish(self, _: Seen) -> None:
        await self._node.finish()

    async def _rolled_back(self, seen: Seen) -> None:
        """Say so. Where an earlier run did not see it any more, the next try is this run's. Raises Refused."""
        await self._node.finish()
        said = (
            f"{label(self._machine)}: came back from its reboot with {seen.version} again, not with"
            f" {self._release.version}: Talos rolled back, or its installer failed"
        )
        if not self._began:
            return self._report(f"{said}, in an earlier run")
        raise Refused(
            f"{said}; `talosctl -n {self._machine.address} dmesg` and its console may say why; after that is fixed,"
            " `up` tries again"
        )

    def _check_path(self, seen: Seen) -> None:
        if why := refusal(seen.version, self._release.version):
            raise Refused(f"{label(self._machine)}: cannot be given {self._release.version}: {why}")

    async def _pull(self, client: Client) -> None:
        try:
            async with self._saying(f"pulling {self._release.image}"):
                await client.pull(self._release.image, timeout=self._release.timeout)
        except TalosError as error:
            if error.code is Code.NOT_FOUND:
                raise Refused(
                    f"{label(self._machine)}: there is no image {self._release.image}: {error.message}; see that the"
                    " version and its extensions exist and that the machine can reach the registry"
                ) from None
            if failure := await explain_failed_pull(self._fleet, self._machine, self._release.image, error):
                raise Refused(f"{label(self._machine)}: {failure}") from None
            raise

    def _saying(self, what: str) -> AbstractAsyncContextManager[None]:
        line = f"{label(self._machine)}: still {what}"
        return saying(self._report, lambda waited: f"{line} after {waited:.0f} s")

    async def _client(self) -> Client:
        return await self._fleet.client(self._machine)


def _end(installed: Installed) -> str:
    """Say how an installer ended that did not end well."""
    code = "without an exit code" if installed.exit_code is None else f"with exit code {installed.exit_code}"
    return f"the installer ended {code}: {redact('; '.join(installed.said)) or 'it said nothing'}"
