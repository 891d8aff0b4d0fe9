"""Match the machines that were read with the nodes, and with what was recorded earlier."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from talos_stacks.cli.commands.discover.machine import DiscoveredMachine
from talos_stacks.cli.commands.discover.nodes import nodes_by_address
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.lifecycle.inspection.recorded_machines import Fingerprint, fingerprints, how_to_record
from talos_stacks.project.inventory import InventoryError, Record, file_name, read_records


def names_by_address(cluster: Any) -> dict[str, str]:
    """Return the name of the node at each address of a raw cluster."""
    return {address: node["name"] for address, node in nodes_by_address(cluster).items()}


def read_known(stack: StackFile) -> dict[str, Record]:
    """Return the recorded machines by node name. Raises CliError if the inventory is invalid."""
    try:
        return read_records(stack.folder, stack.name, names_by_address(stack.cluster))
    except InventoryError as error:
        raise CliError(str(error)) from None


def records_by_node(cluster: Any, machines: Iterable[DiscoveredMachine]) -> dict[str, Record]:
    """Return the record of each machine that is a node, as it was read at the node's first address that answered."""
    found = {machine.address: machine for machine in machines}
    records: dict[str, Record] = {}
    for address, name in names_by_address(cluster).items():
        if address in found:
            records.setdefault(name, found[address].record())
    return records


def without_other_machines(
    stack: StackFile, machines: Sequence[DiscoveredMachine], known: Mapping[str, Record], named: Collection[str]
) -> tuple[list[DiscoveredMachine], list[str]]:
    """Return the machines that may be recorded, and a message for each other one.

    A blank machine takes the place of a recorded one only if its address is ``named``. Otherwise a scan for new
    machines would accept whatever has got a node's address.
    """
    names, expected = names_by_address(stack.cluster), fingerprints(known)
    accepted, problems = [], []
    for machine in machines:
        address, name = machine.address, names.get(machine.address, "")
        is_compared = name in expected and not machine.is_configured and address not in named
        if is_compared and (differences := expected[name].differences(Fingerprint.of_record(machine.record()))):
            problem = f"{address} is not the machine that {file_name(stack.name)} records for {name}: {differences}"
            problems.append(f"{problem}; {how_to_record(address, stack.name)}")
        else:
            accepted.append(machine)
    return accepted, problems
