"""Open a gateway's port forwards to the nodes while Pulumi runs (``platform.talosApi.open: during-up``).

The port forwards are not Pulumi resources, because a failed or interrupted update would leave them open. This process
opens them before Pulumi starts and keeps adding missing ones, since the first update creates the gateway itself. It
closes them when Pulumi exits for any reason. See ADR 47.

On OpenStack it does so with ``open: true`` as well, and then leaves the forwards to configured nodes open.
"""

import asyncio
import contextlib
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from pathlib import Path

from talos_stacks.clients.openstack import CloudError
from talos_stacks.clients.scaleway import Client, ScalewayError
from talos_stacks.clients.scaleway.gateway import Gateway, PortForward
from talos_stacks.internal_variables import MANAGED_PORT_FORWARDS
from talos_stacks.machineconfig.security_groups import security_group_rules
from talos_stacks.ports import TALOS_API_PORT
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.hints import address_hints
from talos_stacks.pulumi_cli.openstack_gateway import EVERYONE, OpenStackGateway, floating_ip
from talos_stacks.pulumi_cli.processes import forward_signals_to
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology import OpenStackSettings, ScalewaySettings, Topology, TopologyError, load
from talos_stacks.topology.port_forwards import GatewayPort, gateway_ports, obsolete_ports

_CLUSTER_CONFIG = f"{PROJECT}:cluster"
_SECRET_KEY_NAME = "scalewaySecretKey"  # noqa: S105 - the name of a config key
_OPENSTACK_SECRET_NAME = "openstackSecret"  # noqa: S105 - the name of a config key
_POLL_SECONDS = 3.0
_CLOSE_ATTEMPTS = 5
_NO_VARIABLES: Mapping[str, str] = {}


class PortForwardError(Exception):
    """The ports cannot be opened, or may still be open. The message includes the fix."""


@dataclass(frozen=True)
class PortForwards:
    """The gateway's port forwards to the nodes of one stack."""

    stack: str
    settings: ScalewaySettings | OpenStackSettings
    ports: frozenset[PortForward]
    key: str = field(repr=False)
    openstack: OpenStackGateway | None = None
    """The gateway on OpenStack, which keeps its token between calls."""

    async def run(self, command: Sequence[str], folder: Path | None, variables: Mapping[str, str]) -> int:
        """Run a command with the ports open and return its exit code, which is never 0 if a port may still be open.

        Raises PortForwardError, without starting the command, if the ports cannot be opened.
        """
        try:
            last_message = await self.open("")
        except BaseException as error:
            # Repeating a rejected login can lock the account.
            if not (isinstance(error.__cause__, CloudError) and error.__cause__.is_permanent):
                await self.close()
            raise
        process = subprocess.Popen(command, cwd=folder, env={**os.environ, **variables, MANAGED_PORT_FORWARDS: "yes"})
        with forward_signals_to(process):
            keep_open = asyncio.create_task(self._keep_open(last_message))
            code = await asyncio.to_thread(process.wait)
            keep_open.cancel()
            await asyncio.wait([keep_open])
            try:
                await self.close()
            except PortForwardError as error:
                _print(error)
                return code or 1
        return code

    async def close(self) -> int:
        """Close the ports and return how many were open. Raises PortForwardError after several failed attempts."""
        for attempt in range(_CLOSE_ATTEMPTS):
            await asyncio.sleep(_POLL_SECONDS if attempt else 0)
            try:
                async with self._connect() as gateway:
                    return await gateway.close(self.ports)
            except PortForwardError as error:
                last_error = error
        clients = "THE NETWORKS IN firewall.talosApi" if self.openstack else "THE WHOLE INTERNET"
        raise PortForwardError(
            f"THE NODES OF {self.stack} MAY STILL BE OPEN TO {clients}: {last_error};"
            f" run `talos-stacks recover --stack {self.stack}` to try closing the ports again"
        )

    async def keep_existing(self) -> None:
        """Never close an OpenStack forward that is meant to stay open and exists now."""
        async with self._connect() as gateway:
            if isinstance(gateway, OpenStackGateway):
                await gateway.keep_existing()

    async def _keep_open(self, last_message: str) -> None:
        while True:
            await asyncio.sleep(_POLL_SECONDS)
            try:
                last_message = await self.open(last_message)
            except PortForwardError as error:
                last_message = _print_if_new(str(error), last_message)

    async def open(self, last_message: str) -> str:
        """Open the missing ports. Print any new reason for failure, and return the last message printed."""
        async with self._connect() as gateway:
            return _print_if_new(await gateway.open(self.ports), last_message)

    @contextlib.asynccontextmanager
    async def _connect(self) -> AsyncIterator[Gateway | OpenStackGateway]:
        if isinstance(self.settings, ScalewaySettings):
            async with _gateway(self.settings, self.key) as gateway:
                yield gateway
            return
        assert self.openstack  # noqa: S101 - it comes with these settings
        with _openstack_errors(self.settings):
            yield self.openstack


def run_with_open_ports(
    executable: Path, arguments: Sequence[str], folder: Path | None = None, variables: Mapping[str, str] = _NO_VARIABLES
) -> int | None:
    """Run Pulumi with the ports open and return its exit code. Return None if the stack has no such ports."""
    try:
        stack = PulumiStack.selected_by(executable, arguments, folder)
        forwards = _load_forwards(stack, ["during-up"])
        return asyncio.run(forwards.run([str(executable), *arguments], folder, variables)) if forwards else None
    except PortForwardError as error:
        _print(error)
        return 1


@contextlib.contextmanager
def open_ports(stack: PulumiStack, *, is_state_lost: bool = False) -> Iterator[set[str]]:
    """Keep the ports of an existing gateway open during the block, as during an update. Raises PulumiError.

    The block adds the address of each node that it resets to the yielded set, so that its port is always closed.
    """
    resetting: set[str] = set()
    try:
        with contextlib.ExitStack() as cleanup:
            if forwards := _load_forwards(stack, ["during-up"]):
                if forwards.openstack:
                    resetting = forwards.openstack.resetting
                if is_state_lost:
                    asyncio.run(forwards.keep_existing())
                cleanup.callback(lambda: asyncio.run(forwards.close()))
                asyncio.run(forwards.open(""))
            yield resetting
    except PortForwardError as error:
        raise PulumiError(str(error)) from None


def close_leftover_ports(stack: PulumiStack) -> int:
    """Close the ports that an interrupted update left open. Return 0, or 1 on failure."""
    try:
        forwards = _load_forwards(stack, [False, "during-up"])
        if forwards and asyncio.run(forwards.close()):
            if forwards.openstack:
                _print(f"closed the port forwards of {stack.name} that only an update needs")
            else:
                _print(f"the nodes of {stack.name} were still open to the Internet; closed their ports")
    except PortForwardError as error:
        _print(error)
        return 1
    return 0


async def open_since(topology: Topology, secrets: Mapping[str, str]) -> dict[str, str]:
    """Return, by node address, the time since which a port to it is open, whoever opened it.

    On OpenStack, the time is empty. Raises PortForwardError.
    """
    addresses = {str(node.address) for node in topology.nodes}
    settings = topology.platform
    if isinstance(settings, OpenStackSettings) and settings.gateway and _OPENSTACK_SECRET_NAME in secrets:
        with _openstack_errors(settings):
            forwards = await floating_ip(settings, secrets[_OPENSTACK_SECRET_NAME]).rules()
        return {it.address: "" for it in forwards if it.address in addresses and it.private == TALOS_API_PORT}
    if not isinstance(topology.platform, ScalewaySettings) or _SECRET_KEY_NAME not in secrets:
        return {}
    async with _gateway(topology.platform, secrets[_SECRET_KEY_NAME]) as gateway:
        rules = await gateway.ports()
    return {port.address: rule.since for port, rule in rules.items() if port.address in addresses}


@contextlib.asynccontextmanager
async def _gateway(settings: ScalewaySettings, key: str) -> AsyncIterator[Gateway]:
    address = str(settings.gateway.address)
    try:
        async with Client(key) as client:
            yield Gateway(client, settings.zone, address)
    except ScalewayError as error:
        raise PortForwardError(f"gateway {address}: {error}") from None


@contextlib.contextmanager
def _openstack_errors(settings: OpenStackSettings) -> Iterator[None]:
    try:
        yield
    except CloudError as error:
        raise PortForwardError(f"platform.gateway.address: {settings.gateway_addresses[0]}: {error}") from error


def _load_forwards(stack: PulumiStack, modes: Sequence[object]) -> PortForwards | None:
    """Return a stack's port forwards, or None for an invalid stack.

    On Scaleway, ``talosApi.open`` must be one of ``modes``. On OpenStack, Pulumi manages the forwards in no mode.
    """
    try:
        topology = load(stack.config().get(_CLUSTER_CONFIG, {}).get("objectValue"))
    except TopologyError:
        return None
    settings = topology.platform
    if isinstance(settings, OpenStackSettings) and settings.gateway:
        name = _OPENSTACK_SECRET_NAME
    elif isinstance(settings, ScalewaySettings) and settings.port_forward_mode in modes:
        name = _SECRET_KEY_NAME
    else:
        return None
    key = stack.config("--show-secrets").get(f"{PROJECT}:{name}", {}).get("value")
    if not key:
        raise PortForwardError(
            f"cannot read the secrets of {stack.name}, which are needed to open and close the gateway's ports; set"
            " PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE, and check with `talos-stacks pulumi config`"
        )
    ports = _as_forwards(gateway_ports(topology, _deployed_addresses(stack)))
    if isinstance(settings, ScalewaySettings):
        return PortForwards(stack.name, settings, ports, key)
    obsolete = _as_forwards(obsolete_ports(topology))
    openstack = OpenStackGateway(stack, settings, key, public_ports=_public_ports(topology), obsolete=obsolete)
    return PortForwards(stack.name, settings, ports, key, openstack)


def _as_forwards(ports: Iterable[GatewayPort]) -> frozenset[PortForward]:
    return frozenset(PortForward(port.public_port, str(port.address), port.port) for port in ports)


def _public_ports(topology: Topology) -> set[int | None]:
    """Return the first port of each security group rule with which the stack file admits everyone."""
    ports: set[int | None] = set()
    for node in {node.machine_type: node for node in topology.nodes}.values():
        rules = security_group_rules(topology, node, routes_pods=False)
        ports.update(rule.ports[0] for rule in rules if rule.subnet == EVERYONE)
    return ports


def _deployed_addresses(stack: PulumiStack) -> Iterator[IPv4Address]:
    """Yield the node addresses in the state. A node that has left the stack file must be reached to be removed."""
    for resource in StateIndex.of_deployment(stack.deployment()):
        if resource.type == tokens.MEMBERSHIP:
            yield IPv4Address(resource.inputs["address"])


def _print_if_new(line: str, last_message: str) -> str:
    """Print a line unless it repeats the previous one, and return the last line printed."""
    if line and line != last_message:
        _print(line)
    return line or last_message


def _print(line: object) -> None:
    sys.stderr.write(address_hints(f"{line}\n"))
