"""The other stacks of the project, which share patches/ and must not notice a raise."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig.layers import layer_folders
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machinery.releases.compatibility import OLDEST_CONTRACT
from talos_stacks.machinery.releases.versions import Contract, read_contract
from talos_stacks.machinery.values import get
from talos_stacks.project import stack_names
from talos_stacks.topology import Topology, load
from talos_stacks.topology.stackfile import StackFileError


@dataclass(frozen=True)
class OtherStack:
    """A stack with a cluster. One whose file is invalid has no topology, and counts as a user of every patch."""

    name: str
    contract: Contract
    topology: Topology | None = None

    def uses(self, folder: str) -> bool:
        """Return whether a folder of patches/ may apply to one of the stack's nodes."""
        topology = self.topology
        return topology is None or any(folder in layer_folders(topology, node) for node in topology.nodes)

    def is_unaffected(self, old: Path, new: Path) -> bool:
        """Return whether two patches folders give every node the same patches, byte for byte."""
        return self.topology is None or _patch_texts(self.topology, old) == _patch_texts(self.topology, new)


def other_stacks(stack: StackFile) -> Iterator[OtherStack]:
    for name in stack_names(stack.folder):
        contract = OLDEST_CONTRACT
        try:
            if name != stack.name and (other := read(name, stack.folder)).has_cluster:
                contract = read_contract(get(other.config, "cluster", "versions", "contract")) or contract
                yield OtherStack(name, contract, load(other.cluster, stack=name))
        except (CliError, FindingsError, StackFileError):
            yield OtherStack(name, contract)


def _patch_texts(topology: Topology, root: Path) -> dict[str, list[str]]:
    plan, _ = unchecked_plan(topology, root)
    return {name: [patch.text for patch in patches] for name, patches in plan.patches.items()}
