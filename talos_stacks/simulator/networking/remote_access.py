"""Serve the addresses in a stack's ``remoteAccess``: in the lab, and in a network with no route to the nodes."""

from collections.abc import Callable, Sequence

from talos_stacks.simulator.networking.external_network import ExternalNetwork
from talos_stacks.simulator.networking.loadbalancer import LoadBalancer
from talos_stacks.simulator.stackfile import StackFile


def reachable_ports(stacks: Sequence[StackFile]) -> set[tuple[str, int]]:
    """Return the addresses and ports that a remote operator reaches: those in ``remoteAccess``, and the services."""
    return {
        listener
        for stack in stacks
        for listener in (*stack.remote_forwards(), *stack.public_services, (stack.cloud_address, stack.cloud_port))
    }


async def serve(stacks: Sequence[StackFile], is_ready: Callable[[str], bool], network: int | None) -> None:
    """Start the forwards. ``network`` is the file descriptor of the remote network, if the lab has one."""
    served = {listener for stack in stacks for listener in stack.listeners}
    forwards = {listener: target for stack in stacks for listener, target in stack.remote_forwards().items()}
    for listener, (addresses, port) in forwards.items():
        if listener not in served:
            await LoadBalancer(addresses, port, is_ready).listen(*listener)
    if network is not None:
        remote = ExternalNetwork(network)
        for listener in reachable_ports(stacks):
            await remote.forward(*listener, *listener)
