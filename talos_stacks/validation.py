"""The validation that `talos-stacks check` and the Pulumi program share. It needs no state and no network."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.lifecycle.snapshots.settings import check_recipients
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.migration.kubeadm.preflight_inputs import missing_argument_warnings, preflight_errors
from talos_stacks.migration.secrets_source import SecretsSource, secrets_source


@dataclass(frozen=True)
class Validation:
    """The findings about a stack, and what could be read despite them."""

    plan: Plan | None
    """None if the topology is invalid. With errors, it may lack the patches of some nodes."""
    errors: tuple[Finding, ...]
    warnings: tuple[Finding, ...] = ()
    secrets_source: SecretsSource | None = None


def validate_stack(raw_cluster: object, project: Path, secrets: Mapping[str, str | None]) -> Validation:
    """Validate a stack file's ``cluster`` value, its patches and the other files that it names in ``project``.

    ``secrets`` holds the stack's secrets by key. A value is None if it is set but unreadable without the passphrase.
    """
    try:
        plan, errors = make_plan(raw_cluster, patches=project / "patches"), list[Finding]()
    except PlanError as error:
        if error.plan is None:
            return Validation(None, error.findings)
        plan, errors = error.plan, list(error.findings)
    topology = plan.topology
    warnings = [*topology.warnings, *plan.warned]
    if source := secrets_source(topology, project, secrets):
        errors += source.errors
        warnings += source.warnings
    errors += (*check_recipients(topology.backup), *preflight_errors(topology, project))
    warnings += missing_argument_warnings(plan, project)
    return Validation(plan, tuple(errors), tuple(warnings), source)
