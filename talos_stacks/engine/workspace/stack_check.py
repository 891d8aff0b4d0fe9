"""Run all checks of one stack that need only its files."""

import sys
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.engine.stack_file import IN_PROGRAM, StackFile, read
from talos_stacks.engine.workspace.checks import (
    check_config_size,
    exposed_secrets,
    key_errors,
    key_warnings,
    missing_secrets,
)
from talos_stacks.engine.workspace.foundations import check_cluster_foundation, foundation_findings
from talos_stacks.engine.workspace.stack_order import check_stack_order
from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks import by_node, finding_key, split_findings
from talos_stacks.migration.validation import validate_stack
from talos_stacks.topology import stackfile
from talos_stacks.topology.stackfile import StackFileError, project_file_errors


@dataclass(frozen=True)
class StackResult:
    """The result of checking one stack. ``plan`` is None if the stack file is invalid or has no cluster."""

    name: str
    findings: tuple[Finding, ...]
    plan: Plan | None = None
    warnings: tuple[Finding, ...] = ()
    has_cluster: bool = True


def findings_in_revision(name: str, folder: Path) -> set[str]:
    """Return the keys of a stack's findings in the files of a Git revision."""
    try:
        findings = check_stack(read(name, folder)).findings if name in stackfile.names(folder) else ()
    except StackFileError:  # such a stack was not deployed
        return set()
    return {finding_key(part) for finding in findings for part in by_node(finding)}


def check_stack(
    file: StackFile, *, without_secrets: bool = False, is_known: Callable[[Finding], bool] = lambda _: False
) -> StackResult:
    """Run all checks of one stack, and print nothing. Raises StackFileError.

    ``is_known`` says whether the deployed cluster has a finding that blocks only if it is new.
    """
    findings, foundation_warnings = foundation_findings(file)
    if not file.has_cluster and "foundation" not in file.config:
        raise StackFileError(file.path.name, None, f"has no key {stackfile.CLUSTER} to check", IN_PROGRAM)
    if not file.has_cluster:
        new, remaining = split_findings(exposed_secrets(file, None), is_known)
        remaining += (*key_warnings(file, None), *foundation_warnings)
        return _finish_result(file, None, remaining, (*key_errors(file, None), *findings, *new))
    secrets = dict.fromkeys((*file.config, *file.lab_keys))
    validation = validate_stack(file.config["cluster"], file.folder, secrets, stack=file.name)
    plan, findings = validation.plan, (*findings, *validation.errors)
    if plan is None:
        hints = [Finding(Location(), "only the stack file was checked", IN_PROGRAM)] if file.has_own_program else []
        return _finish_result(file, None, hints, findings)
    missing = tuple(missing_secrets(file, plan))
    new, remaining = split_findings((*validation.warnings, *exposed_secrets(file, plan)), is_known)
    warnings = (
        *file.emptied,
        *remaining,
        *foundation_warnings,
        *key_warnings(file, plan),
        *(missing if without_secrets else ()),
        *(validation.secrets_source.missing if validation.secrets_source else ()),
    )
    errors = (
        *key_errors(file, plan),
        *check_cluster_foundation(file, plan.topology),
        *check_stack_order(file, plan.topology),
        *findings,
        *new,
    )
    return _finish_result(file, plan, warnings, errors if without_secrets else (*missing, *errors))


def _finish_result(
    file: StackFile, plan: Plan | None, warnings: Iterable[Finding], findings: Iterable[Finding]
) -> StackResult:
    """Add the findings about the file itself, and the line numbers of all errors."""
    too_large = tuple(check_config_size(file))
    if sys.platform == "linux":
        findings = (*too_large, *findings)
    else:  # The stack may work here, but it would fail in a pipeline.
        warnings = (*too_large, *warnings)
    ignored = project_file_errors(file.folder, file.config)
    errors = (*ignored, *file.misread_values, *_without_misread(file, findings))
    return StackResult(file.name, tuple(map(file.locate, errors)), plan, tuple(warnings), file.has_cluster)


def _without_misread(file: StackFile, findings: Iterable[Finding]) -> Iterator[Finding]:
    """Drop findings about values that Pulumi misreads, because the misreading is already reported."""
    misread = {finding.location.path for finding in file.misread_values}
    return (
        finding for finding in findings if not finding.location.is_in_stack_file or finding.location.path not in misread
    )
