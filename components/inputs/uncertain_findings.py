"""Leave out the findings about patches and machine configs that depend on a value which is not known yet."""

from dataclasses import replace
from pathlib import Path

from talos_stacks.core.trees import map_strings, put
from talos_stacks.findings import Finding
from talos_stacks.machineconfig import plan
from talos_stacks.machineconfig.model import Patch
from talos_stacks.migration.validation import Validation
from talos_stacks.topology import load
from talos_stacks.topology.unknown_values import OutputKind


def find_unknown_patches(rendered: plan.Plan, project: Path) -> frozenset[Patch]:
    """Return the patches that read unknown `data`. A template may encode a value, so they are rendered with another."""
    topology = rendered.topology
    paths = [path for path, kind in topology.unknown.paths.items() if kind is OutputKind.DATA]
    if not paths:
        return frozenset()
    values = map_strings(str, topology.settings)
    for path in paths:
        put(values, path, "other.invalid")
    other, _ = plan.unchecked_plan(load(values, stack=topology.stack, unknown=topology.unknown), project / "patches")
    return _patches_of(rendered) - _patches_of(other)


def _patches_of(rendered: plan.Plan) -> frozenset[Patch]:
    return frozenset(rendered.withheld).union(*rendered.patches.values())


def without_uncertain(validation: Validation, unknown_patches: frozenset[Patch]) -> Validation:
    """Return only the findings that hold for any value. If a patch was not rendered, its error has to stay."""
    rendered = validation.plan
    if rendered is None or not (rendered.topology.unknown and rendered.is_complete):
        return validation
    files = {patch.file for patch in unknown_patches}

    def certain(findings: tuple[Finding, ...]) -> tuple[Finding, ...]:
        return tuple(found for found in rendered.topology.unknown.certain(findings) if found.location.file not in files)

    return replace(validation, errors=certain(validation.errors), warnings=certain(validation.warnings))
