"""Run previews for a stack file. Every function raises CliError."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core.errors import CliError
from talos_stacks.engine import preview, update_preview
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.engine.preview import PulumiPreview
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateIndex


def run_preview(stack: StackFile, *options: str, environment: Mapping[str, str] | None = None) -> PulumiPreview:
    """Run one preview with exactly these additional Pulumi options and variables."""
    return preview.run_preview(_target(stack), options, environment or {})


def preview_update(
    stack: StackFile, *options: str, environment: Mapping[str, str] | None = None, may_write: bool = False
) -> PulumiPreview:
    """Preview an update with the refresh that it needs. With ``may_write``, each refresh is announced."""
    announce = print_result if may_write else None
    return update_preview.preview_update(
        _target(stack), options, environment or {}, may_write=may_write, announce=announce
    )


@contextmanager
def saving_plan(stack: StackFile, file: Path) -> Iterator[tuple[StateIndex, PulumiPreview]]:
    """Yield the state and the preview of the next update, and save its plan if the block succeeds too."""
    from talos_stacks.cli.deployed.unfinished import wait_for_unfinished_nodes  # these are slow to import
    from talos_stacks.engine import saved_plans

    def wait_for_nodes() -> None:
        with suppress(CliError):  # The preview reports a node that it cannot query.
            wait_for_unfinished_nodes(stack)

    with saved_plans.saving_plan(_target(stack), file, wait_for_nodes) as planned:
        yield planned


def _target(stack: StackFile) -> PulumiStack:
    ask_for_passphrase(stack.name, stack.folder)
    return PulumiStack(pulumi_executable(), stack.name, stack.folder)
