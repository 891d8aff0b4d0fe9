"""Other stacks whose clusters run in a stack's lab, so that --all finds them in one network and backend."""

from collections.abc import Sequence

from talos_stacks.project import stack_names
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.networking import namespace
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile, read


def guests_of(run: Run, host: StackFile) -> list[StackFile]:
    """Return a lab's guests that have a stack file beside that of ``host``."""
    folder = host.path.parent
    return [read(name, folder) for name in run.settings().get("guests", ()) if name in stack_names(folder)]


def hosted_stacks(run: Run, host: StackFile) -> list[StackFile]:
    """Return all stacks of a lab: its own, that stack's foundation, and the guests."""
    return [*host.deploy_order, *guests_of(run, host)]


def check_guests(host: StackFile, guests: Sequence[StackFile], *, is_isolated: bool) -> None:
    """Raise LabError for a stack that needs a service, a name or an address that the lab cannot give it."""
    owners: dict[str, str] = {}
    for stack in (host, *guests):
        if problem := _missing_service(host, stack, is_isolated=is_isolated):
            raise LabError(f"{stack.path.name} cannot share a lab, because {problem}; rehearse {stack.name} alone")
        claims = [str(node.get(key)) for node in stack.nodes for key in ("name", "address")]
        for claim in (*claims, *stack.vips):
            if (owner := owners.setdefault(claim, stack.name)) != stack.name:
                raise LabError(
                    f"{owner} and {stack.name} both use {claim}, so they cannot share a lab; change it in one"
                )


def _missing_service(host: StackFile, stack: StackFile, *, is_isolated: bool) -> str:
    if stack.platform != "bare-metal":
        return "its platform is not bare-metal"
    if stack.kubeadm or stack.bmcs or stack.load_balancers:
        return "it has kubeadm nodes, BMCs or load balancers"
    if stack.factory != host.factory:
        return f"its imageFactory differs from that of {host.name}"
    if unknown := stack.host_addresses().keys() - host.host_addresses().keys():
        return f"the lab does not resolve {min(unknown)}"
    if not is_isolated and namespace.needs_namespace(stack.addresses):
        return "its addresses are outside 127.0.0.0/8, and this lab has no isolated network"
    return ""
