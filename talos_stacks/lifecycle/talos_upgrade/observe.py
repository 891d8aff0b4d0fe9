"""Looking at one machine and its Node until it says what has to be known."""

from dataclasses import replace

import yaml

from talos_stacks.clients.talos import Client, Code, NotReady, TalosError
from talos_stacks.clients.talos.conditions import READY, Unmet, in_maintenance
from talos_stacks.clients.talos.polling import Patience, label, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.errors import Refused
from talos_stacks.lifecycle.node.annotations import Marker
from talos_stacks.lifecycle.node.kubernetes_node import MachineNode, state_of
from talos_stacks.lifecycle.talos_upgrade.spec import Release
from talos_stacks.lifecycle.talos_upgrade.steps import Seen
from talos_stacks.versions import Contract, read_version

_LIFECYCLE = Contract(1, 13)
"""The first release with LifecycleService."""
_LOOK = Patience(timeout=5)


class Observer:
    """Asks one machine. Every method raises NotReady when the time is up, with what was seen last."""

    def __init__(self, release: Release, fleet: Fleet, node: MachineNode, patience: Patience, *, adopt: bool) -> None:
        """Look at nothing yet; ``adopt``: the machine is new to the state."""
        self._release = release
        self._machine = release.machine
        self._fleet = fleet
        self._node = node
        self._patience = patience
        self._adopt = adopt

    async def look(self) -> Seen | None:
        """Return what the machine and its Node say; None for one that is adopted before its first configuration.

        Raises Refused for any other machine that waits for one.
        """

        async def look() -> Seen | Unmet | None:
            try:
                return await self._seen()
            except TalosError as error:
                if not await in_maintenance(self._fleet, self._machine):
                    return Unmet(error.message, error.cure, "its machine API to answer")
                if not self._adopt:
                    raise Refused(
                        f"{label(self._machine)}: is in maintenance mode: it was reset or installed anew, and has no"
                        " configuration; `up --refresh` gives it one again"
                    ) from None
                return None

        return await until_met(self._machine, look, self._patience)

    async def until_it_runs(self) -> None:
        """Wait until the machine is through with its boot and says that it is ready."""
        way_back = "if a new release is at fault, `talosctl rollback` there, then `up --refresh`"

        async def look() -> Unmet | None:
            unmet = await READY.unmet(self._fleet, self._machine)
            return unmet and replace(unmet, cure=f"{unmet.cure}; {way_back}")

        await until_met(self._machine, look, self._patience)

    async def until_no_installer(self) -> None:
        """Wait until no installer is at work. An installation of no image asks that: it is refused in any case."""

        async def look() -> Unmet | None:
            try:
                await (await self._client()).install("")
            except TalosError as error:
                if error.code is not Code.INVALID_ARGUMENT:
                    return Unmet(error.message, error.cure, "its installer to end")
            return None

        await until_met(self._machine, look, self._patience)

    async def _seen(self) -> Seen:
        client = await self._client()
        tag, schematic, boot = (await client.version()).tag, await client.schematic(), await client.boot_id()
        status = await client.machine_status()
        as_wanted = (tag, schematic) == (self._release.version, self._release.schematic)
        marker, cordoned = await self._noted(hurry=self._adopt and as_wanted)
        version = read_version(tag)
        lifecycle = version is None or version.contract >= _LIFECYCLE
        if lifecycle and not as_wanted:
            lifecycle = not await client.passes_kernel_arguments()
        can_stage = as_wanted or not self._release.staged or _can_stage(await client.machine_configuration())
        return Seen(tag, schematic, boot, status.stage, status.ready, marker, cordoned, lifecycle, can_stage)

    async def _noted(self, *, hurry: bool) -> tuple[Marker | None, bool]:
        """Return what is noted on the Node. A machine that is adopted as it is may be of a cluster that is not up."""
        try:
            return state_of(await self._node.read(_LOOK if hurry else None))
        except NotReady:
            if hurry:
                return None, False
            raise

    async def _client(self) -> Client:
        return await self._fleet.client(self._machine)


def _can_stage(configuration: str) -> bool:
    """Tell whether a boot with this configuration installs a staged upgrade.

    With an UnattendedInstallConfig Talos accepts the call, reboots, and skips the installation (Talos v1.14.0-rc.1,
    Install in v1alpha1_sequencer.go).
    """
    documents = filter(None, yaml.safe_load_all(configuration))
    return all(document.get("kind") != "UnattendedInstallConfig" for document in documents)
