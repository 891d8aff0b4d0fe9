"""Show a change in the cluster's terms, and have it confirmed."""

import os
import sys
from collections.abc import Sequence

from talos_stacks.cli.commands.preview import text
from talos_stacks.cli.commands.preview.changes import Preview, summarize
from talos_stacks.cli.commands.preview.pulumi_preview import PulumiPreview, run_preview
from talos_stacks.cli.commands.up.preparation import ask
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.machineconfig.manual_edits import REVERT_EDITS
from talos_stacks.pulumi_cli.plans import digest_files

_NOT_IN_PREVIEW = {"--continue-on-error", "--strict"}


def confirm_change(stack: StackFile, flags: Sequence[str], *, yes: bool, reverts_edits: bool = False) -> PulumiPreview:
    """Return the confirmed preview. Raises CliError if the change is rejected, declined or no longer the same."""
    flags = [flag for flag in flags if flag not in _NOT_IN_PREVIEW]
    print_result(f"==> previewing {stack.name}")
    sys.stdout.flush()
    files = digest_files(stack.folder, stack.name)
    preview, changes = _preview(stack, flags, query_nodes=reverts_edits)
    if reverts_edits and changes.edits(overwritten=False):
        os.environ[REVERT_EDITS] = ",".join(sorted({name for edit in changes.edited for name in edit.machines}))
        preview, changes = _preview(stack, flags, query_nodes=True)
    lines = [*text.lines(changes)]
    if preview.steps and not changes.has_changes:  # in place of "no changes"
        lines[-1:] = [f"{step.op} {step.kind} {step.name}" for step in preview.steps]
    if changes.drained_nodes:
        from talos_stacks.cli.deployed.outages import stack_loss_lines  # slow to import

        lines += stack_loss_lines(stack, changes.drained_nodes, changes.erased_nodes)
    for line in lines:
        print_result(line)
    if preview.steps and not yes:
        ask(f"Apply this to {stack.name}?", "nothing was changed", yes=False)
        # The question may have been open for hours, while the files or the state changed.
        print_result("==> checking that the change is still the same")
        again = run_preview(stack, *flags)
        if again.errors or (files, _steps(preview)) != (digest_files(stack.folder, stack.name), _steps(again)):
            problem = f"{stack.name} has changed since this preview, so nothing was applied; run this command again"
            raise CliError("\n".join([problem, *again.errors]))
    return preview


def _preview(stack: StackFile, flags: Sequence[str], *, query_nodes: bool) -> tuple[PulumiPreview, Preview]:
    preview = run_preview(stack, *flags)
    if preview.errors:
        raise CliError("\n".join([*preview.errors, f"nothing was changed in {stack.name}"]))
    return preview, summarize(stack, preview, query_nodes=query_nodes, query_reapplied=True)


def _steps(preview: PulumiPreview) -> set[tuple[str, ...]]:
    return {(step.op, step.kind, step.name, *sorted(step.diff_reasons)) for step in preview.steps}
