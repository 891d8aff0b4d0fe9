"""Build a plan from a stack file without Pulumi: load the topology, render the patches and run the checks."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path

from talos_stacks.core.trees import map_strings, put
from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machineconfig.cilium import CiliumSettings
from talos_stacks.machineconfig.contracts.defaults import without_defaults
from talos_stacks.machineconfig.kubernetes_secrets import is_gitops_key
from talos_stacks.machineconfig.manifests import (
    ManifestPatches,
    ObjectsByManifest,
    bootstrap_objects,
    build_manifest_patches,
)
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.pod_network import find_cilium
from talos_stacks.machineconfig.render import render_node, render_nodes
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machineconfig.sources import (
    NO_PATCHES,
    ProgramPatches,
    Sources,
    TotalSizeError,
    find_unused_data,
    require_file_sizes,
)
from talos_stacks.topology import Node, Topology, TopologyError, load
from talos_stacks.topology.unknown_values import ALL_KNOWN, OutputKind, UnknownValues
lazy from talos_stacks.machineconfig.checks import check_all
lazy from talos_stacks.machineconfig.derived_patches import (
    with_kernel_arguments,
    with_platform_network,
    with_resolver_document,
)
lazy from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
lazy from talos_stacks.machineconfig.talos_access import with_talos_access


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
    secret_manifests: tuple[Patch, ...] = field(default=(), kw_only=True)
    """The patches with the Secrets that are written through the Kubernetes API. No node gets them."""
    bootstrap_manifests: tuple[Patch, ...] = field(default=(), kw_only=True)
    """The patches with the charts and folders in ``manifests.bootstrapOnly``. No node gets them."""

    @property
    def withheld(self) -> tuple[Patch, ...]:
        """All patches that no node gets."""
        return (*self.secret_manifests, *self.bootstrap_manifests)

    @property
    def warnings(self) -> tuple[str, ...]:
        """All warnings as text, including those about the topology."""
        return tuple(map(str, (*self.topology.warnings, *self.warned)))

    @property
    def secrets(self) -> Mapping[str, str]:
        """The name of each secret that a patch uses, with the first file that uses it."""
        files: dict[str, str] = {}
        of_nodes = (patch for node in self.topology.nodes for patch in self.patches.get(node.name, ()))
        for patch in (*of_nodes, *self.withheld):
            for name in sorted(patch.secrets):
                files.setdefault(name, patch.file)
        return files

    @property
    def needed_secrets(self) -> Mapping[str, str]:
        """The name of each secret that a patch or a hook uses, with its first user."""
        of_hooks = self.topology.rollout.hooks.secrets.items()
        return {**{name: f"rollout.hooks.secrets.{variable}" for variable, name in of_hooks}, **self.secrets}

    @cached_property
    def bootstrap_objects(self) -> ObjectsByManifest:
        """The objects of ``bootstrap_manifests``, with placeholders for secrets. They must not be modified."""
        return bootstrap_objects(self.bootstrap_manifests, {})

    @cached_property
    def cilium(self) -> CiliumSettings | None:
        """The settings of the Cilium in the stack's charts, manifest folders or patches, if it has one."""
        nodes = (node for node in self.topology.controlplanes if node.name in self.patches)
        return find_cilium(
            self.topology, ((node, (*self.patches[node.name], *self.bootstrap_manifests)) for node in nodes)
        )

    def final_config(self, node: Node) -> FinalConfig | None:
        """Return a node's config with placeholders, or None if it cannot be built. It must not be modified."""
        if node.name not in self._final_configs:
            config = build_shared_config(self.topology, node, self.patches[node.name])
            self._final_configs[node.name] = config if isinstance(config, FinalConfig) else None
        return self._final_configs[node.name]

    @cached_property
    def _final_configs(self) -> dict[str, FinalConfig | None]:
        return {}

    @property
    def is_complete(self) -> bool:
        return len(self.patches) == len(self.topology.nodes)


class PlanError(FindingsError):
    """The errors in a stack file or, if that is valid, in its patches and machine configs.

    In the second case ``plan`` holds what could be rendered, so that callers can run further checks.
    """

    def __init__(self, findings: Iterable[Finding], plan: Plan | None = None) -> None:
        super().__init__(findings)
        self.plan = plan


def make_plan(
    raw_cluster: object,
    *,
    patches: Path,
    program_patches: ProgramPatches = NO_PATCHES,
    inline_secrets: bool = False,
    stack: str = "",
    unknown: UnknownValues = ALL_KNOWN,
) -> Plan:
    """Load the stack file's ``cluster`` value, render its patches and check the result.

    ``patches`` is the project's patches/ folder, which need not exist. ``program_patches`` has the texts of further
    patches, by their path below it. The plan has placeholders instead of secrets.
    ``inline_secrets`` leaves the Kubernetes Secrets in the machine configs. ``stack`` is the stack's name, which
    selects patches/stack/NAME/. Raises PlanError with every error.
    """
    sources = Sources(patches, program_patches)
    return plan_from_sources(raw_cluster, sources, inline_secrets=inline_secrets, stack=stack, unknown=unknown)


def plan_from_sources(
    raw_cluster: object,
    sources: Sources,
    *,
    inline_secrets: bool = False,
    before_checks: Callable[[Plan], object] | None = None,
    stack: str = "",
    unknown: UnknownValues = ALL_KNOWN,
    only: Collection[str] = (),
) -> Plan:
    """Like ``make_plan``, for a given selection of patch files.

    ``before_checks`` gets the unchecked plan if all patches were rendered, to start work that runs beside the checks.
    With ``only``, the plan has the patches of just these nodes.
    """
    try:
        topology = load(raw_cluster, stack=stack, unknown=unknown)
    except TopologyError as error:
        raise PlanError(error.findings) from None
    plan, findings = _render(topology, sources, inline_secrets=inline_secrets, only=only)
    if before_checks and not findings:
        before_checks(plan)
    return _check(plan, findings, sources)


def plan_with_unknown(
    raw_cluster: object, sources: Sources, *, stack: str, unknown: UnknownValues, only: Collection[str] = ()
) -> tuple[Plan, frozenset[Patch]]:
    """Like ``plan_from_sources``, without the findings about unknown values. Also return the unknown patches."""
    errors: tuple[Finding, ...] = ()
    try:
        plan = plan_from_sources(raw_cluster, sources, stack=stack, unknown=unknown, only=only)
    except PlanError as error:
        if error.plan is None:
            raise
        plan, errors = error.plan, error.findings
    certain = certain_findings(plan, sources, errors=errors, warnings=plan.warned, only=only)
    if certain.errors:
        raise PlanError(certain.errors, plan)
    return replace(plan, warned=certain.warnings), certain.unknown_patches


def unchecked_plan(
    topology: Topology, root: Path, given: ProgramPatches = NO_PATCHES
) -> tuple[Plan, tuple[Finding, ...]]:
    """Return a plan and its rendering errors. Use the plan to compare with running nodes, and never apply it."""
    return _render(topology, Sources(root, given))


def _find_unknown_patches(plan: Plan, sources: Sources) -> frozenset[Patch]:
    """Return the patches that read unknown `data`. A template may encode a value, so they are rendered with another."""
    topology = plan.topology
    paths = [path for path, kind in topology.unknown.paths.items() if kind is OutputKind.DATA]
    if not paths:
        return frozenset()
    values = map_strings(str, topology.settings)
    for path in paths:
        put(values, path, "other.invalid")
    other, _ = _render(load(values, stack=topology.stack, unknown=topology.unknown), sources, only=plan.patches.keys())
    return _patches_of(plan) - _patches_of(other)


def _patches_of(plan: Plan) -> frozenset[Patch]:
    return frozenset(plan.withheld).union(*plan.patches.values())


@dataclass(frozen=True)
class CertainFindings:
    """The findings about a plan that hold for any values in place of the unknown ones."""

    errors: tuple[Finding, ...]
    warnings: tuple[Finding, ...]
    unknown_patches: frozenset[Patch]
    """The rendered patches that would differ with other values for the unknown ones in `data`."""


def certain_findings(
    plan: Plan, sources: Sources, *, errors: Iterable[Finding], warnings: Iterable[Finding], only: Collection[str] = ()
) -> CertainFindings:
    """Leave out the findings that depend on an unknown value. ``only`` has the plan's nodes, if it lacks the others."""
    unknown_patches = _find_unknown_patches(plan, sources)
    if len(plan.patches) < len(only or plan.topology.nodes):  # If a patch was not rendered, its error has to stay.
        return CertainFindings(tuple(errors), tuple(warnings), unknown_patches)
    files = {patch.file for patch in unknown_patches}

    def certain(findings: Iterable[Finding]) -> tuple[Finding, ...]:
        return tuple(found for found in plan.topology.unknown.certain(findings) if found.location.file not in files)

    return CertainFindings(certain(errors), certain(warnings), unknown_patches)


def checked_plan(plan: Plan, findings: tuple[Finding, ...], patches: Path) -> Plan:
    """Check the result of ``unchecked_plan``. Raises PlanError with every error."""
    return _check(plan, findings, Sources(patches))


def _render(
    topology: Topology, sources: Sources, *, inline_secrets: bool = False, only: Collection[str] = ()
) -> tuple[Plan, tuple[Finding, ...]]:
    schematics = {node.name: Schematic.of(topology.image_of(node)) for node in topology.nodes}
    try:
        require_file_sizes(topology, sources)
        manifests = build_manifest_patches(topology, sources, inline_secrets=inline_secrets)
        cilium = _cilium_behind_firewall(topology, sources, manifests)
        patches, findings, warnings = render_nodes(topology, sources, cilium, only)
    except TotalSizeError as error:
        return Plan(topology, schematics, {}), error.findings
    for node in topology.nodes:
        if node.name in patches:
            patches[node.name] = without_defaults(topology, node, patches[node.name])
        if any("searchDomains" in patch.text for patch in patches.get(node.name, ())):
            patches[node.name] = with_resolver_document(topology, node, patches[node.name])
        if node.name in patches and topology.image_of(node).extra_kernel_args:
            patches[node.name] = with_kernel_arguments(topology, node, patches[node.name])
        if node.name in patches and topology.platform.traits.sets_network:
            patches[node.name] = with_platform_network(topology, node, patches[node.name])
    keys: list[Patch] = []
    for node in topology.controlplanes:
        if node.name in patches:
            keys = [] if inline_secrets else list(filter(is_gitops_key, patches[node.name]))
            patches[node.name] = (*(patch for patch in patches[node.name] if patch not in keys), *manifests.inline)
            if topology.talos_access:
                patches[node.name] = with_talos_access(topology, node, patches[node.name])
    rendered = (*manifests.inline, *manifests.secrets, *manifests.bootstrap)
    warnings += tuple(dict.fromkeys(warning for patch in rendered for warning in patch.deprecations))
    warnings += tuple(manifests.warnings)
    withheld = tuple(replace(patch, is_withheld=True) for patch in (*keys, *manifests.secrets))
    bootstrap = tuple(replace(patch, is_withheld=True) for patch in manifests.bootstrap)
    plan = Plan(
        topology, schematics, patches, warned=warnings, secret_manifests=withheld, bootstrap_manifests=bootstrap
    )
    return plan, (*findings, *manifests.errors)


def _cilium_behind_firewall(topology: Topology, sources: Sources, manifests: ManifestPatches) -> CiliumSettings | None:
    """The rules of all nodes follow Cilium's settings, which a patch of the control planes may have."""
    if topology.firewall is None:
        return None
    return find_cilium(
        topology,
        (
            (node, (*render_node(topology, node, sources).patches, *manifests.inline, *manifests.bootstrap))
            for node in topology.controlplanes
        ),
    )


def _check(plan: Plan, findings: tuple[Finding, ...], sources: Sources) -> Plan:
    topology = plan.topology
    # The checks also cover the withheld patches, and verify the stack keys that only those apply.
    withheld = {node.name: plan.withheld for node in topology.controlplanes}
    patches = {name: (*own, *withheld.get(name, ())) for name, own in plan.patches.items()}
    checked = check_all(topology, patches, complete=plan.is_complete and not findings, sources=sources)
    warnings = (*sources.warnings, *plan.warned, *checked.warnings, *find_unused_data(topology, sources))
    plan = replace(plan, warned=warnings)
    if errors := (*findings, *checked.errors):
        raise PlanError(errors, plan)
    return plan
