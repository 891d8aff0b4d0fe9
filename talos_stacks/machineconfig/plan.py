"""Everything that follows from a stack file without an engine: topology, images, rendered patches, and the checks."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from itertools import chain
from pathlib import Path

from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machineconfig.manifests import manifest_patches
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.render import render_what_can_be
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.unused_data import unread_data
from talos_stacks.topology import Topology, TopologyError, load


@dataclass(frozen=True)
class Plan:
    """A topology without faults and what follows from it."""

    topology: Topology
    schematics: Mapping[str, Schematic]
    """By node name."""
    patches: Mapping[str, tuple[Patch, ...]]
    """By node name, in the order in which they apply."""
    warned: tuple[Finding, ...] = field(default=(), kw_only=True)
    """What Talos would warn of, secrets in clear, and data for no template."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """What is allowed and worth a second look."""
        return tuple(map(str, (*self.topology.warnings, *self.warned)))

    @property
    def secrets(self) -> Mapping[str, str]:
        """The secrets that patches ask for by name, each with the first file that does."""
        asked: dict[str, str] = {}
        for patch in (patch for node in self.topology.nodes for patch in self.patches.get(node.name, ())):
            for name in sorted(patch.secrets):
                asked.setdefault(name, patch.file)
        return asked

    @property
    def is_complete(self) -> bool:
        """Whether every node's patches could be rendered."""
        return len(self.patches) == len(self.topology.nodes)


class PlanError(FindingsError):
    """A stack that is refused, with findings of the stack file, or, where it has none, of what was rendered from it.

    `plan` is then what was made nevertheless, for whoever has something to add.
    """

    def __init__(self, findings: Iterable[Finding], plan: Plan | None = None) -> None:
        """Take everything that is wrong, in the order in which it is to be read."""
        super().__init__(findings)
        self.plan = plan


def make_plan(raw_cluster: object, *, patches: Path) -> Plan:
    """Load the value of a stack file's key `cluster`, render the files below `patches`, and check what came out.

    Placeholders stand for secrets, so that nothing in the plan is one. Raises PlanError with every fault.
    """
    try:
        topology = load(raw_cluster)
    except TopologyError as error:
        raise PlanError(error.findings) from None
    return checked_plan(*unchecked_plan(topology, patches), patches)


def checked_plan(plan: Plan, findings: tuple[Finding, ...], patches: Path) -> Plan:
    """Check what `unchecked_plan` has returned; raises PlanError with every fault."""
    from talos_stacks.machineconfig.checks import check_all  # a look at a cluster mostly goes without

    topology = plan.topology
    checked = check_all(topology, plan.patches, complete=not findings)
    deprecations = dict.fromkeys(chain.from_iterable(patch.deprecations for patch in chain(*plan.patches.values())))
    plan = replace(plan, warned=(*deprecations, *checked.warnings, *unread_data(topology, patches)))
    if found := (*findings, *checked.found):
        raise PlanError(found, plan)
    return plan


def unchecked_plan(topology: Topology, root: Path) -> tuple[Plan, tuple[Finding, ...]]:
    """Return a plan to compare machines with, never to apply, and what could not be rendered."""
    schematics = {node.name: Schematic.of(topology.image_of(node)) for node in topology.nodes}
    rendered, findings = render_stack(topology, root)
    return Plan(topology, schematics, rendered), findings


def render_stack(topology: Topology, root: Path) -> tuple[dict[str, tuple[Patch, ...]], tuple[Finding, ...]]:
    """Return the patches of each node that can be rendered, those of manifests too, and what is wrong with the rest."""
    rendered, findings = render_what_can_be(topology, root=root)
    manifests, of_manifests = manifest_patches(topology, Sources(root))
    for node in topology.controlplanes:
        if node.name in rendered:
            rendered[node.name] += manifests
    return rendered, findings + of_manifests
