"""Work out how an update changes the machine configs, by rendering every stack before and after it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine.configs.compare import NodeDifference, diff_node, rendered_side
from talos_stacks.engine.configs.rendered_configs import PreparedStack
from talos_stacks.engine.stack_file import StackFile, read
from talos_stacks.findings import Finding, FindingsError, join_names
from talos_stacks.machineconfig import Plan, PlanError
from talos_stacks.machineconfig.diff import ComparableConfig
from talos_stacks.machineconfig.layers import MANIFESTS
from talos_stacks.machineconfig.model import project_path
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.plan import plan_from_sources
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.topology import stackfile


@dataclass
class UpdateImpact:
    differences: list[NodeDifference] = field(default_factory=list)
    possible: list[str] = field(default_factory=list)
    """Changes that cannot be shown, because the earlier machine config cannot be rendered."""
    conflicts: list[str] = field(default_factory=list)
    """Reasons to leave patches/ unchanged: new errors, and stacks whose new machine configs are unknown."""
    errors: list[str] = field(default_factory=list)
    """Errors that a stack has both before and after."""


def assess(project: Path, before: Sources, after: Sources, changed_built_ins: Sequence[str]) -> UpdateImpact:
    """Compare every stack under two selections of patch files.

    ``changed_built_ins`` are the built-in patches that differ from the project's previous release. Both sides are
    rendered with their new content.
    """
    impact = UpdateImpact()
    for name in stackfile.names(project):
        try:
            stack = read(name, project)
        except (CliError, FindingsError) as error:
            impact.conflicts += [f"{name}: {line}" for line in str(error).splitlines()]
            continue
        if stack.has_cluster:
            _assess_stack(stack, before, after, changed_built_ins, impact)
    return impact


def _assess_stack(
    stack: StackFile, before: Sources, after: Sources, changed: Sequence[str], impact: UpdateImpact
) -> None:
    (old, old_errors), (new, new_errors) = _plan(stack, before), _plan(stack, after)
    old_configs, new_configs = _configs(stack, old), _configs(stack, new)
    is_rendered = new is not None and len(new_configs) == len(new.topology.nodes)
    known = {_identity(error) for error in old_errors}
    for error in new_errors:
        (impact.errors if is_rendered and _identity(error) in known else impact.conflicts).append(
            f"{stack.name}: {error}"
        )
    for node in new_configs.keys() & old_configs.keys() if old_configs != new_configs else ():
        result = diff_node(stack.name, node, old_configs[node], new_configs[node], lambda _: "")
        impact.differences += [result] if result.differs else []
    impact.differences.sort(key=lambda result: (result.stack, result.node))
    if unknown := [node for node in new_configs if node not in old_configs]:
        impact.possible.append(f"{stack.name}: the current patches do not render for {join_names(unknown, limit=5)}")
    if new is not None:
        impact.possible += (f"{stack.name}: {line}" for line in _built_in_changes(new, after, changed))


def _identity(error: Finding) -> tuple[str, tuple[str, ...]]:
    """Return what stays the same about an error when a missing patch becomes a disabled one."""
    return error.check or str(error), error.location.nodes


def _plan(stack: StackFile, sources: Sources) -> tuple[Plan | None, tuple[Finding, ...]]:
    try:
        return plan_from_sources(stack.config["cluster"], sources, stack=stack.name), ()
    except PlanError as error:
        return error.plan, error.findings


def _configs(stack: StackFile, plan: Plan | None) -> dict[str, ComparableConfig]:
    """Return the machine configs that can be generated, by node name, with placeholders for secrets."""
    if plan is None:
        return {}
    prepared, configs = PreparedStack(stack, plan, placeholder_bundle()), {}
    for node in (node for node in plan.topology.nodes if node.name in plan.patches):
        try:
            configs[node.name] = rendered_side(prepared, node, prepared.final(node))
        except CliError:  # the plan's errors have the reason
            continue
    return configs


def _built_in_changes(plan: Plan, sources: Sources, changed: Sequence[str]) -> Iterator[str]:
    topology = plan.topology
    manifests = [f"{MANIFESTS}/{folder}" for folder in topology.manifests.folders]
    # The plan does not have the patches that render to nothing.
    rendered = {name: {patch.source for patch in patches} for name, patches in plan.patches.items()}
    for source in changed:
        folder = source.rpartition("/")[0]
        if sources.is_replaced(source):
            continue
        nodes = [
            node.name
            for node in topology.nodes
            if source in rendered.get(node.name, ()) or (node.is_controlplane and folder in manifests)
        ]
        if nodes:
            yield f"the built-in {project_path(source)} has changed; it applies to {join_names(nodes, limit=5)}"
