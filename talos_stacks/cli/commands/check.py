"""`talos-stacks check`: validate stacks without Pulumi, credentials or network access."""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import Any

import click

from talos_stacks.cli.decorators import command, files_only_option, output_option, stack_option
from talos_stacks.cli.options import Options, resolve_project, selected_stack_names
lazy from talos_stacks.cli.output.reports import print_checks
lazy from talos_stacks.core.console.hints import address_hints_to
lazy from talos_stacks.core.console.terminal import colorize, print_json, print_lines
lazy from talos_stacks.engine.workspace.check_run import check_project, check_stacks
lazy from talos_stacks.engine.workspace.checks import (
    StackResult,
)
lazy from talos_stacks.findings import Finding, format_path, join_names, plural
lazy from talos_stacks.machineconfig.checks import CHECKS

_ABOUT = """Validate stacks as a preview would, but from their files alone. All findings are reported at once, each
with its file, line, node, value and fix.

The command checks:

  - the stack file: invalid values, misspelled keys, and values that Pulumi reads differently from
    how they are written (010, 1.10, dates)
  - secrets that patches use but the stack lacks, and an unreadable secrets.yaml to import
  - secrets that the stack file holds unencrypted, and private keys that Git would commit
  - files in patches/ that no node reads
  - each node's rendered patches and final machine config, also with Talos's own validator if
    talosctl is on PATH

If you have your own program, the command runs it under mocks, also in the revision of --from-rev. A
program that fails is a finding.

Without --stack, it also reports patches for stacks, nodes and zones that do not exist. It then warns about
patches that are empty for every node, and about addresses, VMs and other things that two stacks share.
It also warns about a misnamed stack file, such as Pulumi.NAME.yml, and about a GitHub workflow that
applies plans without checking their approval. In a CI job, it warns about a cluster without a bucket for
its etcd snapshots.
Warnings go to stderr and do not affect the exit code.

Some findings stop only an update that introduces them. This command does not read the state, so it
reports them all, unless --from-rev names a revision that has them too.

A finding ends with its check id in brackets. To accept it, add a waiver to the stack file:
  waivers:
    - { check: worker-taint, node: worker-01, reason: the cloud controller removes the taint }

JSON output has `stacks`, `findings` and `warnings`. Each finding has the keys stack, check (null if it
cannot be waived), nodes, file, line, path (in the stack file), value, message and hint (the fix)."""
_EPILOG = """examples:
  talos-stacks check
  talos-stacks check --stack prod
  talos-stacks check --output json | jq -r '.findings[].check'
  talos-stacks check --from-rev main
  talos-stacks check --list

exit codes:
  0  no findings
  1  error; nothing was checked, see stderr
  2  there are findings"""
_EXIT_FINDINGS = 2


@dataclass(frozen=True, kw_only=True)
class CheckOptions(Options):
    without_secrets: bool
    from_rev: str | None
    lists_checks: bool


@command("check", help=_ABOUT, epilog=_EPILOG, options=CheckOptions)
@stack_option()
@files_only_option
@output_option()
@click.option(
    "--without-secrets",
    is_flag=True,
    help="report missing secrets as warnings, for a rehearsal or for CI without secrets",
)
@click.option(
    "--from-rev",
    metavar="REV",
    help="the Git revision that is deployed; only warn about its findings if an update would accept them",
)
@click.option("--list", "lists_checks", is_flag=True, help="list the checks and their ids, for use in waivers")
def run(options: CheckOptions) -> int:
    """Check the selected stacks. Without --stack, also run the checks across stacks."""
    if options.lists_checks:
        print_checks(CHECKS, options.output)
        return 0
    folder = resolve_project(options)
    names = selected_stack_names(options)
    results = check_stacks(
        folder, names, from_rev=options.from_rev, without_secrets=options.without_secrets, files_only=options.files_only
    )
    project_findings, project_warnings = ((), ()) if options.stack else check_project(results, folder / "patches")
    results = [
        replace(result, findings=tuple(finding for finding in result.findings if finding not in project_findings))
        for result in results
    ]
    if len(results) > 1:
        results = [_with_stack_in_hints(result) for result in results]
    if options.output == "json":
        findings = [_to_json(result.name, finding) for result in results for finding in result.findings]
        findings += [_to_json(None, finding) for finding in project_findings]
        warnings = [_to_json(result.name, warning) for result in results for warning in result.warnings]
        warnings += [_to_json(None, warning) for warning in project_warnings]
        print_json({"stacks": [result.name for result in results], "findings": findings, "warnings": warnings})
    else:
        if project_findings or project_warnings:
            results.append(StackResult("project", project_findings, warnings=project_warnings))
        print_lines(_format_results(results))
    return _EXIT_FINDINGS if project_findings or any(result.findings for result in results) else 0


def _with_stack_in_hints(result: StackResult) -> StackResult:
    def address(finding: Finding) -> Finding:
        return replace(finding, hint=address_hints_to(result.name, finding.hint))

    return replace(result, findings=tuple(map(address, result.findings)), warnings=tuple(map(address, result.warnings)))


def _format_results(results: list[StackResult]) -> Iterator[str]:
    for result in results:
        summary = _format_count(len(result.findings))
        if result.warnings and not result.findings:
            summary += f", {colorize(plural(len(result.warnings), 'warning'), 'yellow')}"
        yield f"{result.name}: {summary}"
        for finding in result.findings:
            yield f"  {finding}"
        if checks := sorted({finding.check for finding in result.findings if finding.blocks_if_new and finding.check}):
            yield (
                f"  an update accepts {join_names(checks)} where the cluster already runs with it; for this command,"
                " add a waiver, or pass the deployed revision as --from-rev"
            )


def _format_count(count: int) -> str:
    return colorize(plural(count, "finding"), "red") if count else colorize("no findings", "green")


def _to_json(stack: str | None, finding: Finding) -> dict[str, Any]:
    """Return a finding as JSON. `nodes` is empty if the finding is not specific to a node."""
    location = finding.location
    return {
        "stack": stack,
        "check": finding.check or None,
        "nodes": list(location.nodes),
        "file": location.file or None,
        "line": location.line,
        "path": format_path(location.path) if location.is_in_stack_file else None,
        "value": finding.value or None,
        "message": finding.message,
        "hint": finding.hint,
    }
