"""Keep a gateway's ports open while a command runs Pulumi or calls the nodes. ``port_keeper`` does the work."""

import asyncio
import contextlib
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import PulumiError
from talos_stacks.core.internal_variables import MANAGED_PORT_FORWARDS, OPEN_PORTS, stacks_with_open_ports
from talos_stacks.engine.invocation import Invocation
from talos_stacks.engine.launcher import Launch, Runner
from talos_stacks.engine.lock_holders import ForeignLockError
from talos_stacks.engine.pending_operations import OrphanError
from talos_stacks.engine.ports.port_forwards import (
    PortForwards,
    Purpose,
    configured_cluster,
    configured_secret,
    gateway_type,
    print_notice,
)
from talos_stacks.engine.ports.port_keeper import PortKeeper, PortRequest
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.node import PortForwardMode
from talos_stacks.topology.stackfile import StackFileError

_PURPOSES = {"up": Purpose.UPDATE, "preview": Purpose.PREVIEW}


def run_with_open_ports(launch: Launch, runner: Runner | None = None) -> int:
    """Run Pulumi, with the ports open if its stack needs that. The exit code is never 0 if one may still be open."""
    run = runner or Launch.run
    executable, *arguments = launch.command
    code = 0
    try:
        stack = PulumiStack.selected_by(Path(executable), arguments, launch.folder)
        operation = Invocation(arguments, launch.folder).operation
        request = _read_request(stack, _PURPOSES.get(operation or "", Purpose.REPAIR))
        if request is None:
            return run(launch)
        if operation == "destroy":
            forwards = PortForwards(stack, load(request.cluster), request.secret, Purpose.DESTROY)
            if not forwards.has_nodes:
                asyncio.run(forwards.close())  # No forward may be left when its port is deleted; see `destroy`.
                return run(launch)
        variables = {MANAGED_PORT_FORWARDS: "yes", OPEN_PORTS: stack.short_name}
        launch = replace(launch, environment={**launch.environment, **variables})
        with _keeping(stack, request, set()) as keeper:
            code = run(replace(launch, on_start=keeper.keep_for))
    except PortForwardError as error:
        print_notice(f"error: {error}")  # With this prefix, `up` counts it as a cause, also beside a time limit.
        return code or 1
    return code


@contextlib.contextmanager
def open_ports(stack: PulumiStack, purpose: Purpose = Purpose.REPAIR) -> Iterator[set[str]]:
    """Keep the ports of a stack's gateway open during the block, if it has one. Raises PulumiError.

    The block adds the address of each node that it resets to the yielded set, so that its port is always closed.
    """
    resetting: set[str] = set()
    if purpose in (Purpose.COMMAND, Purpose.PREVIEW) and stack.short_name in stacks_with_open_ports():
        yield resetting
        return
    try:
        request = _read_request(stack, purpose)
        if request is None and purpose is Purpose.COMMAND:
            raise PortForwardError(f"cannot read the config of {stack.name}; check with `talos-stacks pulumi config`")
        if request is None:
            yield resetting
            return
        with _keeping(stack, request, resetting) as keeper, _announcing(stack):
            keeper.keep_for(os.getpid())  # A forked child would keep the keeper's pipe open after a kill.
            yield resetting
    except PortForwardError as error:
        raise PulumiError(str(error)) from None


@contextlib.contextmanager
def _announcing(stack: PulumiStack) -> Iterator[None]:
    """Tell nested blocks and child processes, such as the program of a preview, that the ports are open."""
    outer = os.environ.get(OPEN_PORTS, "")
    os.environ[OPEN_PORTS] = f"{outer} {stack.short_name}".strip()
    try:
        yield
    finally:
        if outer:
            os.environ[OPEN_PORTS] = outer
        else:
            del os.environ[OPEN_PORTS]


def close_leftover_ports(stack: PulumiStack, *, is_locked: bool = False) -> int:
    """Close the ports that a killed update or command left open. Return 0, or 1 on failure."""
    try:
        if request := _read_request(stack, Purpose.REPAIR, [False, "during-up"]):
            forwards = PortForwards(stack, load(request.cluster), request.secret, request.purpose)
            if asyncio.run(forwards.close_leftovers(is_locked=is_locked)):
                print_notice(forwards.gateway.closed_message.format(stack=stack.name))
    except PortForwardError as error:
        print_notice(error)
        return 1
    return 0


@contextlib.contextmanager
def closing_ports_if_locked(stack: PulumiStack) -> Iterator[None]:
    """Close the leftover ports if a lock from another machine, or an orphan, stops the block.

    The leases protect the ports of a running update.
    """
    try:
        yield
    except ForeignLockError:
        close_leftover_ports(stack, is_locked=True)
        raise
    except OrphanError:
        close_leftover_ports(stack)
        raise


@contextlib.contextmanager
def _keeping(stack: PulumiStack, request: PortRequest, resetting: set[str]) -> Iterator[PortKeeper]:
    with terminal_clock.paused():  # The keeper prints to this terminal.
        keeper = PortKeeper(stack, request, os.environ)
    try:
        yield keeper
    finally:
        with terminal_clock.paused():
            keeper.close(resetting)


def _read_request(
    stack: PulumiStack, purpose: Purpose, modes: Sequence[PortForwardMode] = ("during-up",)
) -> PortRequest | None:
    """Return None if a command for these ``modes`` manages no ports, also for an invalid stack.

    Raises PortForwardError.
    """
    try:
        cluster = configured_cluster(stack)
        kind = gateway_type(load(cluster), modes)
    except TopologyError, StackFileError:
        return None
    return PortRequest(cluster, configured_secret(stack, kind), purpose) if kind else None
