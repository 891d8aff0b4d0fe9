"""The way to machines behind a gateway, open for as long as the engine works: ``platform.talosApi.open: during-up``.

Its ports are no resources: a run that fails or is killed would leave them open. This process opens them before the
engine begins and whenever one is missing, as in a first run, which makes the gateway. It shuts them when the engine has
ended, however it ended: docs/adr/0047.
"""

import argparse
import asyncio
import contextlib
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path

from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.clients.scaleway.gateway import Gateway, Port
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.processes import signals_left_to
from talos_stacks.pulumi_cli.recover import Stack
from talos_stacks.topology import ScalewaySettings, Topology, TopologyError, load
from talos_stacks.topology.port_forwards import KEPT, openings

_CLUSTER, _KEY = f"{PROJECT}:cluster", "scalewaySecretKey"
_MEMBERSHIP = "talos-lifecycle:index:Membership"
_PACE = 3.0  # seconds
_TRIES = 5
_NOTHING: Mapping[str, str] = {}


class DoorError(Exception):
    """The ports cannot be opened, or may still be open; the text says what to do."""


@dataclass(frozen=True)
class Door:
    """The ports of a gateway that lead to the machines of a stack."""

    stack: str
    settings: ScalewaySettings
    ports: frozenset[Port]
    key: str = field(repr=False)

    async def around(self, command: Sequence[str], folder: Path | None, variables: Mapping[str, str]) -> int:
        """Run a command with the ports open; return its exit code, and never 0 where one may still be open.

        Raises DoorError where they cannot be opened: then nothing has begun.
        """
        try:
            said = await self._open("")
        except BaseException:
            await self.shut()
            raise
        process = subprocess.Popen(command, cwd=folder, env={**os.environ, **variables, KEPT: "yes"})
        with signals_left_to(process):
            keeping = asyncio.create_task(self._keep_open(said))
            code = await asyncio.to_thread(process.wait)
            keeping.cancel()
            await asyncio.wait([keeping])
            try:
                await self.shut()
            except DoorError as error:
                _say(error)
                return code or 1
        return code

    async def shut(self) -> int:
        """Shut the ports and return how many were open. Raises DoorError where one may still be, after some tries."""
        for tried in range(_TRIES):
            await asyncio.sleep(_PACE if tried else 0)
            try:
                async with _gateway(self.settings, self.key) as gateway:
                    return await gateway.shut(self.ports)
            except DoorError as error:
                said = error
        raise DoorError(
            f"THE MACHINES OF {self.stack} MAY STILL BE OPEN TO THE WHOLE INTERNET: {said};"
            f" `make recover STACK={self.stack}` tries to shut them again"
        )

    async def _keep_open(self, said: str) -> None:
        while True:
            await asyncio.sleep(_PACE)
            try:
                said = await self._open(said)
            except DoorError as error:
                said = _once(str(error), said)

    async def _open(self, said: str) -> str:
        """Open what is not; say why that was refused, unless it was ``said`` before, and return it."""
        async with _gateway(self.settings, self.key) as gateway:
            return _once(await gateway.open(self.ports), said)


def around(
    engine: Path, arguments: Sequence[str], folder: Path | None = None, variables: Mapping[str, str] = _NOTHING
) -> int | None:
    """Run pulumi with the ports open where the stack file asks for that, and return its exit code; None elsewhere."""
    try:
        door = _of(Stack(engine, _name(engine, arguments, folder), folder), ["during-up"])
        return asyncio.run(door.around([str(engine), *arguments], folder, variables)) if door else None
    except DoorError as error:
        _say(error)
        return 1


def shut_after(engine: Path, name: str) -> int:
    """Shut what a killed run of a stack left open; return 1 where that cannot be done."""
    try:
        door = _of(Stack(engine, name), [False, "during-up"])
        if door and asyncio.run(door.shut()):
            _say(f"the machines of {name} were still open to the Internet, and are not any more")
    except DoorError as error:
        _say(error)
        return 1
    return 0


async def opened(topology: Topology, secrets: Mapping[str, str]) -> dict[str, str]:
    """Return since when which machine is open to the Internet, by its address, whoever opened it. Raises DoorError."""
    if not isinstance(topology.platform, ScalewaySettings) or _KEY not in secrets:
        return {}
    machines = {str(node.address) for node in topology.nodes}
    async with _gateway(topology.platform, secrets[_KEY]) as gateway:
        found = await gateway.ports()
    return {port.address: each.since for port, each in found.items() if port.address in machines}


@contextlib.asynccontextmanager
async def _gateway(settings: ScalewaySettings, key: str) -> AsyncIterator[Gateway]:
    address = str(settings.gateway.address)
    try:
        async with Client(key) as client:
            yield Gateway(client, settings.zone, address)
    except ScalewayError as error:
        raise DoorError(f"the gateway {address}: {error}") from None


def _of(stack: Stack, when: Sequence[object]) -> Door | None:
    """Return the door of a stack whose file says one of these of it; None for all others, and for faults."""
    try:
        topology = load(stack.config().get(_CLUSTER, {}).get("objectValue"))
    except TopologyError:
        return None
    settings = topology.platform
    if not isinstance(settings, ScalewaySettings) or settings.door not in when:
        return None
    key = stack.config("--show-secrets").get(f"{PROJECT}:{_KEY}", {}).get("value")
    if not key:
        raise DoorError(
            f"the ports of the gateway are opened and shut with the secrets of {stack.name}, which cannot be read: set"
            " PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE, and see `pulumi config`"
        )
    found = openings(topology, _on_record(stack))
    return Door(
        stack.name, settings, frozenset(Port(each.public_port, str(each.address), each.port) for each in found), key
    )


def _on_record(stack: Stack) -> Iterator[IPv4Address]:
    """Yield the machines of the last run: one that is no longer in the stack file still has to leave the cluster."""
    for resource in stack.deployment().get("resources", []):
        if resource["type"] == _MEMBERSHIP:
            yield IPv4Address(resource["inputs"]["address"])


def _name(engine: Path, arguments: Sequence[str], folder: Path | None) -> str:
    """Return the stack that pulumi takes."""
    parser = argparse.ArgumentParser(add_help=False, allow_abbrev=False)
    parser.add_argument("-s", "--stack", default=os.environ.get("PULUMI_STACK"))
    if name := parser.parse_known_args(arguments)[0].stack:
        return str(name)
    command = [str(engine), "stack", "--show-name", "--non-interactive"]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False).stdout.strip()


def _once(line: str, said: str) -> str:
    """Say a line that is another one than before, and return the last that was said."""
    if line and line != said:
        _say(line)
    return line or said


def _say(line: object) -> None:
    sys.stderr.write(f"{line}\n")
