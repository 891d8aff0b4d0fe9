"""Open a gateway's port forwards to the nodes while Pulumi runs (``platform.talosApi.open: during-up``).

The port forwards are not Pulumi resources, because a failed or interrupted update would leave them open. A command
opens them before Pulumi starts, because a refresh precedes the program. Under plain Pulumi, ``port_keeper`` opens them.
Both keep adding missing ones, since the first update creates the gateway itself, and close them however Pulumi ends.
See ADR 47.

With ``open: true``, this applies to the forwards to nodes in maintenance mode, and the others stay open.
"""

import asyncio
import contextlib
import sys
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import IPv4Address
from pathlib import Path
from typing import Any, Self

from talos_stacks.clients.scaleway.gateway import PortForward
from talos_stacks.internal_variables import MANAGED_PORT_FORWARDS
from talos_stacks.platform_clients import UntrustedError
from talos_stacks.project import PROJECT
from talos_stacks.pulumi_cli.gateway import Gateway, PortForwardError, as_forwards
from talos_stacks.pulumi_cli.hints import address_hints
from talos_stacks.pulumi_cli.invocation import Invocation
from talos_stacks.pulumi_cli.launcher import Launch
from talos_stacks.pulumi_cli.openstack_gateway import OpenStackGateway
from talos_stacks.pulumi_cli.scaleway_gateway import ScalewayGateway
from talos_stacks.pulumi_cli.signals import shell_code
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack, project_folder
from talos_stacks.pulumi_state import StateIndex, tokens
from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.node import PortForwardMode
from talos_stacks.topology.platform_trust import with_deployed_api
from talos_stacks.topology.port_forwards import gateway_ports
from talos_stacks.topology.stackfile import StackFileError
from talos_stacks.topology.stackfile.layers import Layer
from talos_stacks.topology.stackfile.merging import has_extends
from talos_stacks.topology.stackfile.reading import merge_in_folder

_CLUSTER_CONFIG = f"{PROJECT}:cluster"
_GATEWAYS: Mapping[str, type[Gateway]] = {"openstack": OpenStackGateway, "scaleway": ScalewayGateway}
_POLL_SECONDS = 3.0
_CLOSE_ATTEMPTS = 5


@dataclass(frozen=True)
class PortForwards:
    """The gateway's port forwards to the nodes of one stack."""

    stack: str
    gateway: Gateway
    ports: frozenset[PortForward]
    has_nodes: bool = True
    """Whether the state has a node. Without one, a destruction needs no forward."""

    @classmethod
    def of(cls, stack: PulumiStack, topology: Topology, key: str, *, is_update: bool) -> Self:
        """Read the state, and return the forwards of a stack that has a gateway. Raises PortForwardError.

        Only an update uses the platform's URL in the stack file, once it is confirmed.
        """
        try:
            state = StateIndex.of_deployment(stack.deployment())
        except PulumiError as error:
            raise PortForwardError(f"cannot read the state of {stack.name}: {error}") from None
        if not is_update:
            topology = with_deployed_api(topology, state)
        addresses = list(_deployed_addresses(state))
        ports = as_forwards(gateway_ports(topology, addresses))
        kind = _GATEWAYS[topology.platform.kind]
        with _translate_untrusted():
            return cls(stack.name, kind.of(stack, topology, key, state), ports, bool(addresses))

    async def run(self, launch: Launch) -> int:
        """Run a command with the ports open and return its exit code, which is never 0 if a port may still be open.

        Raises PortForwardError, without starting the command, if the ports cannot be opened.
        """
        last_message = await self.open_or_close()
        with replace(launch, environment={**launch.environment, MANAGED_PORT_FORWARDS: "yes"}).started() as process:
            exit_code = asyncio.create_task(asyncio.to_thread(process.wait))
            try:
                await self.keep_open_until(exit_code, last_message)
            except PortForwardError as error:
                _print(f"error: {error}")  # With this prefix, `up` counts it as a cause, also beside a time limit.
                return shell_code(await exit_code) or 1
        return shell_code(await exit_code)

    async def open_or_close(self) -> str:
        """Open the ports and return the last message printed. If that fails, close them and raise PortForwardError."""
        try:
            return await self.open("")
        except BaseException as error:
            if not (isinstance(error, PortForwardError) and error.is_permanent):  # Closing would fail too.
                await self.close()
            raise

    async def close(self) -> int:
        """Close the ports and return how many were open. Raises PortForwardError after several failed attempts."""
        for attempt in range(_CLOSE_ATTEMPTS):
            await asyncio.sleep(_POLL_SECONDS if attempt else 0)
            try:
                with self.gateway.translate_errors():
                    count = await self.gateway.close(self.ports)
            except PortForwardError as error:
                last_error = error
                if error.is_permanent:
                    break
            else:
                self._warn_of_unchecked()
                return count
        raise PortForwardError(
            f"THE NODES OF {self.stack} MAY STILL BE OPEN TO {self.gateway.audience}: {last_error};"
            f" run `talos-stacks recover --stack {self.stack}`, or another update, to try closing the ports again"
        )

    def _warn_of_unchecked(self) -> None:
        for forward in sorted(self.gateway.unchecked, key=lambda forward: forward.public):
            _print(
                f"warning: port {forward.public} of the gateway stays open, but {forward.address} did not answer"
                " through it, so it is not known to be configured. In maintenance mode, it would accept a config from"
                f" anyone who reaches that port. If it was reset, run `talos-stacks up --stack {self.stack} --refresh`"
            )

    async def keep_existing(self) -> None:
        """Never close a forward that is meant to stay open and exists now."""
        with self.gateway.translate_errors():
            await self.gateway.keep_existing()

    async def keep_open_until(self, end: asyncio.Task[Any], last_message: str) -> None:
        """Add the missing ports until a task ends, and then close all. Raises PortForwardError if that fails."""
        try:
            await asyncio.wait([end], timeout=_POLL_SECONDS)
            while not end.done():
                try:  # This is never canceled, because the platform could still open a port after the closing.
                    last_message = await self.open(last_message)
                except PortForwardError as error:
                    last_message = _print_if_new(str(error), last_message)
                await asyncio.wait([end], timeout=_POLL_SECONDS)
        finally:
            await asyncio.wait([end])
            await self.close()

    async def open(self, last_message: str) -> str:
        """Open the missing ports. Print any new reason for failure, and return the last message printed."""
        with self.gateway.translate_errors():
            return _print_if_new(await self.gateway.open(self.ports), last_message)


def run_with_open_ports(launch: Launch) -> int:
    """Run Pulumi, with the ports open if its stack needs that, and return its exit code."""
    executable, *arguments = launch.command
    try:
        stack = PulumiStack.selected_by(Path(executable), arguments, launch.folder)
        operation = Invocation(arguments, launch.folder).operation
        forwards = _load_forwards(stack, ["during-up"], is_update=operation == "up")
        if forwards is None:
            return launch.run()
        if operation == "destroy" and not forwards.has_nodes:
            asyncio.run(forwards.close())  # No forward may be left when its port is deleted; see `destroy`.
            return launch.run()
        return asyncio.run(forwards.run(launch))
    except PortForwardError as error:
        _print(error)
        return 1


@contextlib.contextmanager
def open_ports(stack: PulumiStack, *, is_state_lost: bool = False, is_update: bool = False) -> Iterator[set[str]]:
    """Keep the ports of an existing gateway open during the block, as during an update. Raises PulumiError.

    The block adds the address of each node that it resets to the yielded set, so that its port is always closed.
    ``is_update`` means that the block belongs to an update, which uses the platform's URL in the stack file.
    """
    resetting: set[str] = set()
    try:
        with contextlib.ExitStack() as cleanup:
            if forwards := _load_forwards(stack, ["during-up"], is_update=is_update):
                resetting = forwards.gateway.resetting
                if is_state_lost:
                    asyncio.run(forwards.keep_existing())
                asyncio.run(forwards.open_or_close())
                cleanup.callback(lambda: asyncio.run(forwards.close()))
            yield resetting
    except PortForwardError as error:
        raise PulumiError(str(error)) from None


def close_leftover_ports(stack: PulumiStack) -> int:
    """Close the ports that an interrupted update left open. Return 0, or 1 on failure."""
    try:
        forwards = _load_forwards(stack, [False, "during-up"])
        if forwards and asyncio.run(forwards.close()):
            _print(forwards.gateway.closed_message.format(stack=stack.name))
    except PortForwardError as error:
        _print(error)
        return 1
    return 0


async def open_since(topology: Topology, secrets: Mapping[str, str], state: StateIndex) -> dict[str, str]:
    """Return, by node address, the time since which a port to it is open, whoever opened it.

    On OpenStack, the time is empty. Raises PortForwardError.
    """
    kind = _GATEWAYS.get(topology.platform.kind)
    if kind is None or kind.secret_name not in secrets:
        return {}
    addresses = {str(node.address) for node in topology.nodes}
    with _translate_untrusted():
        exposed = await kind.open_since(with_deployed_api(topology, state), secrets[kind.secret_name], state)
    return {address: since for address, since in exposed.items() if address in addresses}


def may_need_open_ports(raw_cluster: object) -> bool:
    """Return False if ``run_with_open_ports`` certainly has nothing to do for the ``cluster`` of a stack file."""
    try:
        return gateway_type(load(raw_cluster)) is not None
    except TopologyError:
        return True


def gateway_type(topology: Topology, modes: Sequence[PortForwardMode] = ("during-up",)) -> type[Gateway] | None:
    """Return the platform's gateway if a command for these ``modes`` must open or close its forwards."""
    kind = _GATEWAYS.get(topology.platform.kind)
    return kind if kind and kind.has_unmanaged_forwards(topology, modes) else None


def _load_forwards(
    stack: PulumiStack, modes: Sequence[PortForwardMode], *, is_update: bool = False
) -> PortForwards | None:
    """Return the port forwards that a command for these ``modes`` manages, or None, also for an invalid stack.

    Raises PortForwardError.
    """
    try:
        topology = load(configured_cluster(stack))
    except (TopologyError, StackFileError):
        return None
    kind = gateway_type(topology, modes)
    if kind is None:
        return None
    return PortForwards.of(stack, topology, configured_secret(stack, kind), is_update=is_update)


def configured_cluster(stack: PulumiStack) -> Any:
    """Return the raw cluster in a stack's config with its shared settings, or None. Raises StackFileError."""
    cluster = stack.config().get(_CLUSTER_CONFIG, {}).get("objectValue")
    if not has_extends(cluster):
        return cluster
    return merge_in_folder(Layer("", cluster), project_folder(stack.folder)).values


def configured_secret(stack: PulumiStack, kind: type[Gateway]) -> str:
    """Return the platform's credential in a stack's config. Raises PortForwardError."""
    key: str = stack.config("--show-secrets").get(f"{PROJECT}:{kind.secret_name}", {}).get("value", "")
    if not key:
        raise PortForwardError(
            f"cannot read the secrets of {stack.name}, which are needed to open and close the gateway's ports; set"
            " PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE, and check with `talos-stacks pulumi config`"
        )
    return key


@contextlib.contextmanager
def _translate_untrusted() -> Iterator[None]:
    try:
        yield
    except UntrustedError as error:
        raise PortForwardError(str(error), is_permanent=True) from None


def _deployed_addresses(state: StateIndex) -> Iterator[IPv4Address]:
    """Yield the node addresses in the state. A node that has left the stack file must be reached to be removed."""
    for resource in state:
        if resource.type == tokens.MEMBERSHIP:
            yield IPv4Address(resource.inputs["address"])


def _print_if_new(line: str, last_message: str) -> str:
    """Print a line unless it repeats the previous one, and return the last line printed."""
    if line and line != last_message:
        _print(line)
    return line or last_message


def _print(line: object) -> None:
    sys.stderr.write(address_hints(f"{line}\n"))
