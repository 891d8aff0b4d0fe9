"""Bring a new node's server into maintenance mode through its BMC, eject its ISO, and power off a retired server.

This module needs the optional dependency sushy.
"""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import replace
from functools import partial
from http import HTTPStatus

from talos_stacks.clients.image_factory import FactoryError, ImageFactory
from talos_stacks.clients.redfish import LoginError, RedfishError, RedfishSystem
from talos_stacks.clients.talos import Client, Credentials, NotReady, TalosError, WipeMode
from talos_stacks.clients.talos.errors import WrongMachineError, ignore_lost_connection
from talos_stacks.clients.talos.hardware import read_system_disk
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.core.machine_identity import MachineIdentity, Roster
from talos_stacks.lifecycle.health.polling import WaitOptions, assume, label, poll_until, retry_unknown
from talos_stacks.lifecycle.health.unmet import Unknown, Unmet
from talos_stacks.lifecycle.inspection.disk_identity import DiskIdentity
from talos_stacks.lifecycle.node.kubernetes_node import has_ready_node
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.platforms.bare_metal.bmc import connect, identity_mismatch, in_thread
from talos_stacks.platforms.bare_metal.servers import (
    Answer,
    BootIso,
    BootStep,
    is_power_cycle_confirmed,
    next_step,
)
from talos_stacks.topology import Node, Topology
from talos_stacks.topology.platforms.bare_metal.settings import bmc_of

_MIRROR_MANUAL = "docs/how-to/redfish.md#use-a-mirror"
_BOOT_MANUAL = "docs/how-to/redfish.md#if-a-server-does-not-boot"
_IS_CONFIGURED = (
    "its server already has a machine config of this cluster, so its disk was not wiped. That config is from an"
    " interrupted update, or from the node's earlier installation. If the node does not join, power the server off and"
    " run `up` again"
)


class ServerControl:
    """The server of one node with a BMC. Every public method raises OperationError."""

    def __init__(
        self,
        topology: Topology,
        node: Node,
        secrets: Mapping[str, str],
        credentials: Credentials | None,
        wait_options: WaitOptions,
        deployed: Collection[str] = (),
    ) -> None:
        """Without the cluster's ``credentials``, it never cuts the power, and its ISO starts no installed node.

        ``deployed`` names the nodes that the stack has configured.
        """
        bmc = bmc_of(node)
        assert bmc is not None  # noqa: S101 - callers select the nodes with a BMC
        self._topology, self._node, self._redfish = topology, node, connect(bmc, secrets)
        self._credentials, self._wait_options = credentials, wait_options
        self._deployed = deployed
        self._discovery_iso = BootIso.of(topology, node, halts=True)
        self._iso = BootIso.of(topology, node) if credentials else self._discovery_iso
        self._is_confirmed = credentials is not None and is_power_cycle_confirmed(node.name)
        self._how_to_restart = "power it off and run this command again" + (
            f", or run `talos-stacks up --power-cycle {node.name}`" if credentials else ""
        )

    async def plan(self, *, may_boot: bool) -> BootStep | None:
        """Return the step that brings the server into maintenance mode, if it needs one. Changes no machine."""
        async with self._errors():
            answer = await self._answer(self._node)
            if answer is Answer.MAINTENANCE:
                await self._verify_identity(answer)
            if answer is Answer.CONFIGURED and may_boot:
                self._wait_options.report(progress.notice(self._node, _IS_CONFIGURED))
            if answer is not Answer.NOTHING or not may_boot:
                return None
            server = await in_thread(self._redfish.read)
            step = next_step(is_off=server.is_off, has_iso=await self._has_iso(), is_confirmed=self._is_confirmed)
            if step is BootStep.REJECT:
                raise OperationError(
                    f"its server is powered on, but is not in maintenance mode at this address, so it was left alone;"
                    f" the BMC manages {server}; if that is the right server, {self._how_to_restart}"
                )
            if step is BootStep.POWER_CYCLE:
                await self._reject_running_node(server)
            if step is not BootStep.WAIT:
                await self._prepare_boot()
            return step

    async def boot(self, step: BootStep) -> None:
        """Take a step from `plan`, and wait until this server responds at the node's address."""
        async with self._errors():
            if step is BootStep.POWER_CYCLE:
                await self._reject_running_node(await in_thread(self._redfish.read))  # building the ISOs takes minutes
                await self._power_off()
            if step is not BootStep.WAIT:
                await self._start_iso()
            # After an interruption, the config may be the new one.
            if await self._wait_for_talos() is Answer.CONFIGURED and step is not BootStep.WAIT:
                await self._drop_old_config()

    async def disk_to_wipe(self) -> str:
        """Return the disk with an earlier installation if the server runs its ISO, or else an empty string."""
        async with self._errors():
            if await self._answer(self._node) is not Answer.MAINTENANCE:
                return ""
            return await self._earlier_installation()

    async def prepare_installation(self, check_hardware: Callable[[], Awaitable[None]]) -> None:
        """Make a server that runs its ISO install Talos, and boot from its disk afterward.

        Talos never installs over an earlier installation, so that is wiped once ``check_hardware`` has passed.
        """
        async with self._errors():
            answer = await self._answer(self._node)
            if answer is Answer.CONFIGURED or await self._is_ejected():
                return
            if answer is Answer.NOTHING and await self._wait_for_talos() is Answer.CONFIGURED:
                return
            if await self._earlier_installation():
                _, checked = await self._read_installation()
                await check_hardware()
                await self._wipe(checked)
            if (await in_thread(self._redfish.read)).boots_from_cd:  # some BMCs keep a one-time override
                await in_thread(self._redfish.boot_once, from_cd=False)

    async def eject(self) -> None:
        async with self._errors():
            if images := await self._own_images():
                for image in images:
                    await in_thread(self._redfish.eject, image or self._iso.schematic.id)
                await self._wait_for_bmc("the ISO to be ejected", self._is_ejected)
                self._report("ejected the ISO")

    async def power_off_retired(self) -> None:
        """Power off a server that has left the cluster. Only in maintenance mode can it prove which server it is."""
        async with self._errors():
            if await self._is_off():
                return
            if await self._answer(self._node) is not Answer.MAINTENANCE:
                raise OperationError("its server is powered on, but not in maintenance mode; power it off yourself")
            await self._verify_identity(Answer.MAINTENANCE)
            await self._power_off()

    async def _earlier_installation(self) -> str:
        async with self._client(self._node, Answer.MAINTENANCE) as client:
            disk = await read_system_disk(client)
        return disk if disk and await self._has_iso() else ""

    async def _start_iso(self) -> None:
        self._report("booting its server from the ISO")
        await in_thread(self._redfish.insert, self._iso.mirror_url or self._iso.url)
        await self._wait_for_bmc("the ISO to be inserted", self._has_iso)
        await in_thread(self._redfish.boot_once, from_cd=True)
        if await self._is_off():  # the job of an iDRAC may have powered it on
            await in_thread(self._redfish.set_power, on=True)
        await self._wait_for_bmc("the server to power on", self._is_on)

    async def _power_off(self) -> None:
        self._report("powering its server off")
        await in_thread(self._redfish.set_power, on=False)
        await self._wait_for_bmc("the server to power off", self._is_off)

    async def _drop_old_config(self) -> None:
        """Wipe the system disk of a server that was removed while it was dead. The ISO has loaded its old config."""
        async with self._client(self._node, Answer.CONFIGURED, self._roster_for_old_config()) as client:
            hostname = await client.hostname()
            if hostname != self._node.name and any(node.name == hostname for node in self._topology.nodes):
                raise OperationError(
                    f"nothing was wiped, because its BMC manages the server of the node {hostname}; correct bmc.url"
                    f" and its address. Only if the disk is a leftover that {hostname} does not run from, wipe it"
                    " yourself, which erases its /var"
                )
            try:
                await client.require_identity()
            except WrongMachineError as error:
                raise OperationError(
                    f"{error.message}; correct bmc.url and its address; if {hostname} was a node of this cluster and is"
                    f" not needed, power the server off, and run `talos-stacks up --power-cycle {self._node.name}`"
                    ", which wipes its system disk"
                ) from None
            self._report("its disk has an old machine config; wiping the system disk")
            with ignore_lost_connection():
                await client.reset(graceful=False, reboot=False, mode=WipeMode.SYSTEM_DISK)
        await self._wait_for_bmc("the reset to power the server off", self._is_off)
        await self._start_blank()

    def _roster_for_old_config(self) -> Roster:
        """Expect this cluster, and any role. Only a confirmed power cycle allows another hostname."""
        name = self._node.name
        known = self._credentials.roster.identities.get(name) if self._credentials else None
        identities = []
        for identity in known or [MachineIdentity(self._topology.name, name)]:
            identities.append(MachineIdentity(identity.cluster, "" if self._is_confirmed else identity.hostname))
        return Roster({name: tuple(identities)})

    async def _read_installation(self) -> tuple[str, DiskIdentity]:
        """Return the device name and the identity of the disk with an earlier installation."""
        async with self._client(self._node, Answer.MAINTENANCE) as client:
            path, disks = await read_system_disk(client), await client.disks()
        for disk in disks:
            if disk.device_name == path:
                return path, DiskIdentity.of(disk, disks)
        raise OperationError("nothing was wiped, because the earlier installation is gone; run this command again")

    async def _wipe(self, checked: DiskIdentity) -> None:
        """Wipe the disk that the hardware check saw. The server may have rebooted since, and renamed its disks."""
        await self._prepare_boot()
        await self._verify_identity(Answer.MAINTENANCE)
        disk, identity = await self._read_installation()
        if identity != checked:
            raise OperationError(
                f"nothing was wiped, because the earlier installation is now on {disk} ({identity}), but the hardware"
                f" check saw it on the disk with {checked}; run this command again"
            )
        self._report(f"wiping the earlier installation on {disk} ({identity})")
        async with self._client(self._node, Answer.MAINTENANCE) as client:
            try:
                await client.wipe_disk(disk)
            except TalosError as error:
                raise OperationError(
                    f"{disk} ({identity}) has an earlier installation, which Talos did not wipe: {error.message};"
                    " wipe that disk yourself, which erases its /var, power the server off, and run this command again"
                ) from None
        await self._power_off()  # Talos keeps the volumes that it found at boot
        await self._start_blank()

    async def _start_blank(self) -> None:
        await self._start_iso()
        if await self._wait_for_talos() is Answer.MAINTENANCE:
            async with self._client(self._node, Answer.MAINTENANCE) as client:
                if not await read_system_disk(client):
                    return
        raise OperationError(
            "Talos is still installed after the wipe, possibly on another disk; wipe the disk with the partition META"
            " yourself, which erases its /var, power the server off, and run this command again"
        )

    async def _prepare_boot(self) -> None:
        """Reject a boot that cannot work. Have the ISO built first, because a BMC would give up on the download."""
        await in_thread(self._redfish.check_can_boot)
        schematic = self._iso.schematic
        async with ImageFactory(self._topology.image_factory, timeout=self._wait_options.timeout) as factory:
            if not schematic.existing_id and (answer := await factory.register(schematic.yaml)) != schematic.id:
                raise FactoryError(f"it returned the ID {answer} for the schematic")
            await factory.build(self._iso.url)
            self._check_download(await factory.range_status(self._iso.mirror_url or self._iso.url))

    def _check_download(self, status: int | None) -> None:
        """Only a missing file is an error: some BMCs need no ranges, and a mirror may serve only their network."""
        if status == HTTPStatus.PARTIAL_CONTENT:
            return
        if self._iso.mirror_url and status == HTTPStatus.NOT_FOUND:
            raise OperationError(f"bmc.isoMirror lacks {self._iso.mirror_url}; copy {self._iso.url} there")
        source = "bmc.isoMirror" if self._iso.mirror_url else "the Image Factory"
        problem = f"answers a range request with status {status}" if status else "does not respond to this host"
        message = f"{source} {problem}, so the BMC may be unable to read the ISO; see {_MIRROR_MANUAL}"
        self._wait_options.report(progress.warning(self._node, message))

    async def _wait_for_talos(self) -> Answer:
        hint = (
            f"check its console ({_BOOT_MANUAL}); to keep waiting, run this command again; to boot"
            f" it again, {self._how_to_restart}"
        )

        if self._iso is self._discovery_iso:
            hint = f"this ISO halts if Talos is already on a disk; {hint}"

        async def probe() -> Answer | Unmet:
            answer = await self._answer(self._node)
            if answer is Answer.NOTHING:
                return Unmet("no response", hint, "the server to boot the ISO")
            try:
                await self._verify_identity(answer)
            except (TalosError, OperationError) as error:  # Talos reads the serial number while its API starts
                return Unmet(str(error), "nothing was installed", "Talos to identify the server", final_after=10)
            return answer

        return await poll_until(self._node, probe, self._wait_options)

    async def _wait_for_bmc(self, what: str, is_done: Callable[[], Awaitable[bool]]) -> None:
        async def probe() -> Unmet | None:
            try:
                return None if await is_done() else Unmet("the BMC reports no change", "check the BMC's log", what)
            except RedfishError as error:
                return Unmet(error.message, error.hint, what, final=isinstance(error, LoginError))

        await poll_until(self._node, probe, self._wait_options)

    async def _verify_identity(self, answer: Answer) -> None:
        server = await in_thread(self._redfish.read)
        async with self._client(self._node, answer) as client:
            if mismatch := await identity_mismatch(server, client):
                raise OperationError(f"{mismatch}; correct its address or bmc.url")

    async def _reject_running_node(self, server: RedfishSystem) -> None:
        """A confirmation covers one node. It must not cut the power of another one, whose BMC was named by mistake.

        A silent node stops the power cut only while Kubernetes reports it as ready. Otherwise it causes a warning, or
        two dead nodes would block each other's repair.
        """

        async def is_on_server(node: Node) -> bool | Unknown:
            try:
                async with self._client(node, Answer.CONFIGURED) as client:
                    return not await identity_mismatch(server, client)
            except TalosError as error:
                may_be_running = node.name in self._deployed and node.name != self._node.name
                return Unknown.from_error(error) if may_be_running else False

        async def check(node: Node) -> None:
            answer = await retry_unknown(partial(is_on_server, node), self._wait_options)
            consequence = f"{label(self._node)}: cannot check that its BMC does not manage the server of {node.name}"
            if isinstance(answer, Unknown) and await self._has_ready_node(node):
                raise OperationError(
                    f"its power was not cut, because its BMC may manage the server of {node.name}, whose Node is ready"
                    f" but whose Talos API does not answer: {answer.seen}; make it reachable, and run `up` again"
                )
            if assume(answer, False, self._wait_options.report, consequence):
                raise OperationError(f"its BMC manages the server of the node {node.name}; correct bmc.url")

        await asyncio.gather(*map(check, (*self._topology.nodes, *self._topology.retiring)))

    async def _has_ready_node(self, node: Node) -> bool:
        """Return whether Kubernetes answers, and reports the node as ready."""
        if self._credentials is None:
            return False
        control_planes = [NodeRef.of(peer) for peer in self._topology.controlplanes]
        return await has_ready_node(node, control_planes, self._credentials) is True

    async def _answer(self, node: Node) -> Answer:
        for answer in (Answer.MAINTENANCE, Answer.CONFIGURED) if self._credentials else (Answer.MAINTENANCE,):
            with contextlib.suppress(TalosError):
                async with self._client(node, answer) as client:
                    await client.version()
                    return answer
        return Answer.NOTHING

    async def _has_iso(self) -> bool:
        return self._iso.is_among(await in_thread(self._redfish.inserted_images))

    async def _is_ejected(self) -> bool:
        return not await self._own_images()

    async def _own_images(self) -> set[str]:
        images = await in_thread(self._redfish.inserted_images)
        return {image for image in images if self._iso.is_among([image]) or self._discovery_iso.is_among([image])}

    async def _is_off(self) -> bool:
        return (await in_thread(self._redfish.read)).is_off

    async def _is_on(self) -> bool:
        return not await self._is_off()

    def _client(self, node: Node, answer: Answer, roster: Roster | None = None) -> Client:
        options = self._wait_options
        credentials = self._credentials if answer is Answer.CONFIGURED else None
        if credentials and roster:
            credentials = replace(credentials, roster=roster)
        return Client(
            str(node.address),
            credentials,
            port=options.ports.talos,
            name=node.name,
            timeout=options.call_timeout,
            attempts=options.attempts,
        )

    def _report(self, message: str) -> None:
        self._wait_options.report(progress.activity(self._node, message))

    @contextlib.asynccontextmanager
    async def _errors(self) -> AsyncIterator[None]:
        """Raise every error as an OperationError that names the node."""
        try:
            yield
        except (OperationError, RedfishError) as error:
            raise OperationError(f"{label(self._node)}: {error}") from None
        except FactoryError as error:
            raise OperationError(
                f"{label(self._node)}: the Image Factory does not serve {self._iso.url}: {error}; check imageFactory"
            ) from None
        except (NotReady, TalosError) as error:
            raise OperationError(str(error)) from None


async def boot_together(servers: Mapping[ServerControl, bool]) -> str:
    """Check every server, and then boot those that need it and may be booted. Return all errors."""

    async def plan(server: ServerControl) -> tuple[ServerControl, BootStep | None]:
        return server, await server.plan(may_boot=servers[server])

    steps, errors = await run_all(map(plan, servers))
    if errors:
        return "\n".join(["no server was booted:", *errors])
    _, errors = await run_all(server.boot(step) for server, step in steps if step)
    return "\n".join(errors)


async def run_all[T](operations: Iterable[Awaitable[T]]) -> tuple[list[T], list[str]]:
    """Run all operations to their end. Return the results, and the messages of those that raised OperationError."""
    results, errors = list[T](), list[str]()
    for outcome in await asyncio.gather(*operations, return_exceptions=True):
        if isinstance(outcome, OperationError):
            errors.append(str(outcome))
        elif isinstance(outcome, BaseException):
            raise outcome
        else:
            results.append(outcome)
    return results, errors
