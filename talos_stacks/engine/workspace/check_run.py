"""Run the checks of `talos-stacks check`: those of each stack, and those of the whole project."""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import replace
from functools import cache
from pathlib import Path

from talos_stacks.core.console.terminal import warn
from talos_stacks.core.environment import job_variable
from talos_stacks.core.trees import value_at
from talos_stacks.engine.declaration import with_declared_cluster
from talos_stacks.engine.stack_file import read
from talos_stacks.engine.workspace.checks import (
    StackResult,
    check_revision,
    check_stack,
    cross_stack_warnings,
    orphaned_patches,
    shared_findings,
    unguarded_workflows,
)
from talos_stacks.engine.workspace.lasting_storage import check_lasting_storage
from talos_stacks.engine.workspace.upgrade_order import check_upgrade_order
from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machineconfig.checks import by_node, finding_key
from talos_stacks.machineconfig.checks.secrets import IN_PLAINTEXT
from talos_stacks.machineconfig.checks.waivers import KEY_IN_GIT
from talos_stacks.migration.exposed_secrets import KeysInGit
from talos_stacks.project import ignored_stack_files, revisions


def check_stacks(
    folder: Path, names: Sequence[str], *, from_rev: str | None, without_secrets: bool, files_only: bool
) -> list[StackResult]:
    """Check each stack, and print its warnings. ``from_rev`` is the Git revision that is deployed."""
    keys = KeysInGit(folder)
    with ExitStack() as cleanup:
        revision = cache(lambda: cleanup.enter_context(revisions.tree(folder, from_rev)))
        return [
            _read_and_check(
                name, folder, revision, keys, from_rev=from_rev, without_secrets=without_secrets, files_only=files_only
            )
            for name in names
        ]


def _read_and_check(
    name: str,
    folder: Path,
    revision: Callable[[], Path],
    keys: KeysInGit,
    *,
    from_rev: str | None,
    without_secrets: bool,
    files_only: bool,
) -> StackResult:
    @cache
    def deployed() -> StackResult:
        return check_revision(name, revision(), folder, files_only=files_only) if from_rev else StackResult(name, ())

    known = cache(lambda: {finding_key(part) for finding in deployed().findings for part in by_node(finding)})

    def is_known(finding: Finding) -> bool:
        if from_rev and finding.check == KEY_IN_GIT:
            return keys.is_committed(finding, from_rev)
        if finding_key(finding) not in known():
            return False
        if finding.check == IN_PLAINTEXT and finding.location.is_in_stack_file:  # Its key says nothing of its value.
            before, path = deployed().plan, finding.location.path
            now = file.config["cluster"]
            return before is not None and value_at(before.topology.settings, path) == value_at(now, path)
        return True

    try:
        file = with_declared_cluster(read(name, folder), files_only=files_only)
        result = check_stack(file, without_secrets=without_secrets, is_known=is_known, keys=keys)
    except FindingsError as error:
        return StackResult(name, error.findings)
    if result.plan:
        order = check_upgrade_order(result.plan, lambda: deployed().plan)
        result = replace(result, findings=(*result.findings, *map(file.locate, order)))
    if result.plan and job_variable():
        result = replace(
            result, warnings=(*result.warnings, *check_lasting_storage(name, result.plan.topology, folder))
        )
    for warning in result.warnings:
        located = file.locate(warning)
        is_inherited = located.location.file != file.path.name
        warn(f"{file.path.name}: {located if is_inherited else warning}")
    return replace(result, warnings=tuple(map(file.locate, result.warnings)))


def check_project(results: list[StackResult], patches: Path) -> tuple[tuple[Finding, ...], tuple[Finding, ...]]:
    """Return the findings and warnings that belong to the project as a whole, and print the warnings."""
    plans = {result.name: result.plan for result in results if result.has_cluster}
    warnings = (
        *cross_stack_warnings(plans, patches),
        *unguarded_workflows(patches.parent),
        *ignored_stack_files(patches.parent),
    )
    for warning in warnings:
        warn(f"project: {warning}")
    return (*shared_findings(result.findings for result in results), *orphaned_patches(plans, patches)), warnings
