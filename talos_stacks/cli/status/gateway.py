"""Machines that are open to the Internet, as the cloud knows it now, whoever opened them."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field

from talos_stacks.clients.talos.node_status import Report
from talos_stacks.pulumi_cli import port_forwards as door
from talos_stacks.topology import Topology


@dataclass(frozen=True)
class Opened:
    """Since when which machine is open, by its address; ``unknown`` tells why that is not known."""

    since: Mapping[str, str] = field(default_factory=dict)
    unknown: str = ""


async def look(topology: Topology, secrets: Mapping[str, str]) -> Opened:
    """Ask the cloud, with the secrets of the stack."""
    try:
        return Opened(await door.opened(topology, secrets))
    except door.DoorError as error:
        return Opened(unknown=str(error))


def findings(stack: str, topology: Topology, opened: Opened, reports: Mapping[str, Report]) -> Iterator[str]:
    """Say what is open, and which machines would take a configuration from anybody."""
    if opened.unknown:
        yield f"whether machines are open to the Internet is unknown: {opened.unknown}"
    found = [node.name for node in topology.nodes if str(node.address) in opened.since]
    if found:
        cure = f"`make recover STACK={stack}` shuts them, unless a run is at work"
        if topology.platform.door is True:
            cure = "write platform.talosApi.open: false or during-up when that is not needed any more"
        yield f"open to the whole Internet since {min(opened.since.values())}: {', '.join(found)}; {cure}"
    for name in found:
        if reports[name].maintenance:
            yield f"{name}: takes its configuration from anybody who finds its port"
