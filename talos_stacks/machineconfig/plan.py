"""Build a plan from a stack file without Pulumi: load the topology, render the patches and run the checks."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machineconfig.manifests import manifest_patches
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.render import render_nodes
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machineconfig.unused_data import find_unused_data
from talos_stacks.topology import Topology, TopologyError, load


@dataclass(frozen=True)
class Plan:
    """A valid topology with the image schematics and rendered patches of its nodes."""

    topology: Topology
    schematics: Mapping[str, Schematic]
    """By node name."""
    patches: Mapping[str, tuple[Patch, ...]]
    """By node name, in merge order."""
    warned: tuple[Finding, ...] = field(default=(), kw_only=True)
    """The warnings about patches and machine configs."""

    @property
    def warnings(self) -> tuple[str, ...]:
        """All warnings as text, including those about the topology."""
        return tuple(map(str, (*self.topology.warnings, *self.warned)))

    @property
    def secrets(self) -> Mapping[str, str]:
        """The name of each secret that a patch uses, with the first file that uses it."""
        files: dict[str, str] = {}
        for patch in (patch for node in self.topology.nodes for patch in self.patches.get(node.name, ())):
            for name in sorted(patch.secrets):
                files.setdefault(name, patch.file)
        return files

    @property
    def is_complete(self) -> bool:
        """Whether the patches of every node were rendered."""
        return len(self.patches) == len(self.topology.nodes)


class PlanError(FindingsError):
    """The errors in a stack file or, if that is valid, in its patches and machine configs.

    In the second case ``plan`` holds what could be rendered, so that callers can run further checks.
    """

    def __init__(self, findings: Iterable[Finding], plan: Plan | None = None) -> None:
        super().__init__(findings)
        self.plan = plan


def make_plan(raw_cluster: object, *, patches: Path) -> Plan:
    """Load the stack file's ``cluster`` value, render its patches and check the result.

    ``patches`` is the project's patches/ folder, which need not exist. The plan has placeholders instead of secrets.
    Raises PlanError with every error.
    """
    return plan_from_sources(raw_cluster, Sources(patches))


def plan_from_sources(
    raw_cluster: object, sources: Sources, *, before_checks: Callable[[Plan], None] | None = None
) -> Plan:
    """Like ``make_plan``, for a given selection of patch files.

    ``before_checks`` gets the unchecked plan if all patches render, to start work that can overlap with the checks.
    """
    try:
        topology = load(raw_cluster)
    except TopologyError as error:
        raise PlanError(error.findings) from None
    plan, findings = _render(topology, sources)
    if before_checks and not findings:
        before_checks(plan)
    return _check(plan, findings, sources)


def unchecked_plan(topology: Topology, root: Path) -> tuple[Plan, tuple[Finding, ...]]:
    """Return a plan and its rendering errors. Use the plan to compare with running nodes, and never apply it."""
    return _render(topology, Sources(root))


def checked_plan(plan: Plan, findings: tuple[Finding, ...], patches: Path) -> Plan:
    """Check the result of ``unchecked_plan``. Raises PlanError with every error."""
    return _check(plan, findings, Sources(patches))


def render_stack(topology: Topology, root: Path) -> tuple[dict[str, tuple[Patch, ...]], tuple[Finding, ...]]:
    """Return the patches and manifests of each node that renders, and the rendering errors."""
    plan, findings = unchecked_plan(topology, root)
    return dict(plan.patches), findings


def _render(topology: Topology, sources: Sources) -> tuple[Plan, tuple[Finding, ...]]:
    schematics = {node.name: Schematic.of(topology.image_of(node)) for node in topology.nodes}
    patches, findings, warnings = render_nodes(topology, sources)
    manifests, manifest_findings = manifest_patches(topology, sources)
    for node in topology.nodes:
        if node.name in patches and topology.image_of(node).extra_kernel_args:
            from talos_stacks.machineconfig.kernel_arguments import with_kernel_arguments  # imports the slow checks

            patches[node.name] = with_kernel_arguments(topology, node, patches[node.name])
    for node in topology.controlplanes:
        if node.name in patches:
            patches[node.name] += manifests
            if topology.talos_access:
                from talos_stacks.machineconfig.talos_access import with_talos_access  # imports the slow checks

                patches[node.name] = with_talos_access(topology, node, patches[node.name])
    warnings += tuple(warning for patch in manifests for warning in patch.deprecations)
    return Plan(topology, schematics, patches, warned=warnings), findings + manifest_findings


def _check(plan: Plan, findings: tuple[Finding, ...], sources: Sources) -> Plan:
    from talos_stacks.machineconfig.checks import check_all  # slow to import, and `status` rarely needs it

    topology = plan.topology
    checked = check_all(topology, plan.patches, complete=not findings, sources=sources)
    warnings = (*sources.warnings, *plan.warned, *checked.warnings, *find_unused_data(topology, sources))
    plan = replace(plan, warned=warnings)
    if errors := (*findings, *checked.errors):
        raise PlanError(errors, plan)
    return plan
