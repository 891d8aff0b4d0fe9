"""Report the nodes that a gateway exposes to the Internet, whoever opened the ports."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from talos_stacks.engine.ports import port_forwards
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.platforms.gateway import PortForwardError
from talos_stacks.state import StateIndex
from talos_stacks.topology import Topology
from talos_stacks.topology.port_forwards import check_forwards_open_to_all


@dataclass(frozen=True)
class OpenPorts:
    """The time since which each node is exposed, by address. ``error`` is set if the gateway could not be queried."""

    since: Mapping[str, str] = field(default_factory=dict)
    error: str = ""


async def query_open_ports(topology: Topology, secrets: Mapping[str, str], state: StateIndex | None) -> OpenPorts:
    """Query the gateway with the cloud credentials in ``secrets``, at the URL in the state."""
    if state is None:  # The stack file alone must not decide where the credentials go.
        return OpenPorts()
    try:
        return OpenPorts(await port_forwards.open_since(topology, secrets, state))
    except PortForwardError as error:
        return OpenPorts(error=str(error))


def findings(stack: str, topology: Topology, open_ports: OpenPorts, reports: Mapping[str, NodeReport]) -> Iterator[str]:
    """Yield findings for exposed nodes, and for those that would accept a machine config from anyone."""
    if open_ports.error:
        yield f"cannot check whether nodes are open to the Internet: {open_ports.error}"
    exposed = [node.name for node in topology.nodes if str(node.address) in open_ports.since]
    hint = f"unless an update is running, close the ports with `talos-stacks recover --stack {stack}`"
    if topology.platform.has_security_groups:  # They admit only the networks in the stack file.
        if topology.platform.port_forward_mode is True:
            exposed = [name for name in exposed if reports[name].maintenance]
        if exposed:
            yield f"the port forwards to {', '.join(exposed)} are open, although only an update needs them; {hint}"
        return
    is_permanent = topology.platform.port_forward_mode is True
    if exposed and not (is_permanent and _limits_sources(topology)):
        if is_permanent:
            hint = "list the addresses that you connect from in firewall.talosApi, or close the ports"
        yield f"open to the whole Internet since {min(open_ports.since.values())}: {', '.join(exposed)}; {hint}"
    for name in exposed:
        if reports[name].maintenance:
            # The stack's firewall does not tell: the node may have booted before its user data had the rule.
            risk = "accepts a machine config from anyone who finds its port"
            if topology.firewall:
                risk += ", unless it has booted with firewall.talosApi in its user data"
            yield f"{name}: is in maintenance mode, and {risk}"


def _limits_sources(topology: Topology) -> bool:
    """Return whether the stack has a firewall that keeps most of the Internet from the Talos API."""
    return topology.firewall is not None and not any(check_forwards_open_to_all(topology))
