"""Choose a lab's network: an isolated namespace, or the host's loopback addresses."""

from collections.abc import Callable

from talos_stacks.clients.talos.address_map import format_host_port
from talos_stacks.findings import join_names
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.networking import loopback, namespace
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.stackfile import StackFile


def should_isolate(stack: StackFile, log: Callable[[str], None]) -> bool:
    """Return whether to use an isolated namespace. Without one, only a stack on loopback addresses can run."""
    reason = "LAB_NETWORK=loopback is set" if is_enabled("LAB_NETWORK") else namespace.unavailable_reason()
    if reason is None:
        return True
    if stack.kubeadm:
        raise LabError(f"{stack.path.name} has a kubeadm cluster, which needs an isolated network, but {reason}")
    if stack.leaves_topology_to_program:  # The program may have any addresses, also those of real machines.
        raise LabError(f"{stack.path.name} has no cluster, so its lab needs an isolated network, but {reason}")
    non_loopback = namespace.needs_namespace(stack.addresses)
    if non_loopback:
        raise LabError(
            f"{stack.path.name} uses addresses outside 127.0.0.0/8 ({join_names(non_loopback, limit=3)}), "
            f"which need an isolated network, but {reason}"
        )
    if stack.cluster and stack.platform not in ("bare-metal", "proxmox"):
        # The program calls a cloud's API itself, and only the namespace keeps those calls from the real cloud.
        raise LabError(f"{stack.path.name} is on {stack.platform}, which needs an isolated network, but {reason}")
    unavailable = [str(address) for address in stack.addresses if not loopback.can_listen(str(address))]
    if unavailable:
        aliases = "; ".join(f"sudo ifconfig lo0 alias {address}" for address in unavailable)
        raise LabError(f"cannot listen on {join_names(unavailable)}, and {reason}; on macOS, run: {aliases}")
    log(f"==> running without an isolated network ({reason}), since the stack uses only loopback addresses")
    return False


def check_ports_free(stack: StackFile) -> None:
    """Raise LabError if a port that the lab needs is in use. An isolated network needs no such check."""
    in_use = [
        format_host_port(address, port) for address, port in stack.listeners if not loopback.can_listen(address, port)
    ]
    if in_use:
        raise LabError(
            f"the lab for stack {stack.name} cannot listen on {join_names(in_use, limit=3)}: address in use. If a lab "
            "of another checkout is running, run `talos-stacks lab down` there;"
            " otherwise stop the process that uses the port"
        )
