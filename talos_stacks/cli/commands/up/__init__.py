"""`talos-stacks up`: create or update a stack."""

import argparse
import os
import shlex
import sys
import time
from collections.abc import Sequence
from datetime import UTC, datetime
from pathlib import Path

from talos_stacks.cli.commands.up import summary
from talos_stacks.cli.commands.up.confirmation import confirm_change
from talos_stacks.cli.commands.up.preparation import prepare, recover_dead_update
from talos_stacks.cli.deployed.backend import pulumi_executable
from talos_stacks.cli.deployed.bmcs import power_cycle_environment
from talos_stacks.cli.deployed.update import PULUMI_WRAPPER, run_update
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, add_command, add_stack_option, selected_stack
from talos_stacks.cli.output.confirm import add_yes_option
from talos_stacks.cli.output.terminal import print_result
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.pulumi_cli.entrypoint import INTERRUPTED
from talos_stacks.pulumi_cli.lock_holders import holders_in_error, require_dead_holders
from talos_stacks.pulumi_cli.shims import with_language_host
from talos_stacks.pulumi_cli.stack import PulumiError, PulumiStack
from talos_stacks.pulumi_cli.stack_errors import LOCKED, precheck_error

_SKIP_PREVIEW = {"-f", "--skip-preview"}
_REJECTED = {
    "-s": "write --stack",
    "-y": "write --yes",
    **dict.fromkeys(("-C", "--cwd"), "use --project"),
    **dict.fromkeys(("-j", "--json", "--output", "--event-log"), "the progress view needs Pulumi's own output"),
    **dict.fromkeys(("--dry-run", "--preview-only"), "run `talos-stacks preview`"),
    "--show-secrets": "the log file must not contain secrets",
}
_KEPT_LOGS = 20
_ABOUT = """Create or update a stack. This shows which nodes are created, removed, upgraded or rebooted, asks once,
and then shows each node's step and what it waits for. Pulumi's output goes to a log file.

It offers to create a missing stack, refreshes the state if the last update requires that, and recovers
from an update that was killed on this machine. Ctrl-C stops the update; run the same command to resume.

Other options are passed on to `pulumi up`. Without a terminal, a change needs --yes."""
_EPILOG = """examples:
  talos-stacks up --stack homelab
  talos-stacks up --stack homelab --refresh --yes

exit codes:
  0    the stack is up to date
  1    the update failed, or was not confirmed
  130  the update was interrupted"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = add_command(parsers, "up", run, summary="create or update a stack", about=_ABOUT, epilog=_EPILOG)
    add_stack_option(parser, SINGLE_STACK)
    add_yes_option(parser)
    parser.add_argument("--refresh", action="store_true", help="query the nodes and the platform, and revert drift")
    parser.add_argument("--verbose", action="store_true", help="show Pulumi's output instead of the nodes' steps")
    parser.add_argument(
        "--power-cycle",
        metavar="NODE",
        action="append",
        default=[],
        help="let the BMC of this new node cut its server's power, whatever it runs; repeatable",
    )
    parser.set_defaults(pulumi_options=[])


def run(options: argparse.Namespace) -> int:
    """Prepare the stack, show and confirm the change, and apply it."""
    stack = selected_stack(options)
    target = PulumiStack(pulumi_executable(), stack.name, stack.folder)
    os.environ |= with_language_host(os.environ, target.executable) | power_cycle_environment(
        stack, options.power_cycle
    )
    try:
        return _update(stack, target, options)
    except PulumiError as error:
        raise CliError(str(error)) from None


def _update(stack: StackFile, target: PulumiStack, options: argparse.Namespace) -> int:
    flags = [word for word in options.pulumi_options if word not in _SKIP_PREVIEW]
    has_preview = flags == options.pulumi_options
    _check_flags(target, flags, is_confirmable=has_preview or options.yes)
    repeated = [*["--refresh"] * options.refresh, *(["--project", str(options.project)] if options.project else [])]
    command = shlex.join(["talos-stacks", "up", "--stack", stack.name, *repeated, *flags])
    try:
        needs_refresh = prepare(stack, target, yes=options.yes).needs_refresh
        if needs_refresh:
            print_result("==> an earlier update failed on the platform, so this one refreshes the state")
        flags += ["--refresh"] if options.refresh or needs_refresh else []
        preview = confirm_change(stack, flags, yes=options.yes, reverts_edits=options.refresh) if has_preview else None
    except KeyboardInterrupt:
        print_result("\nInterrupted before the update began; no node was changed.")
        return INTERRUPTED
    is_unchanged = preview is not None and not preview.steps
    if is_unchanged and not (options.yes or sys.stdin.isatty()):
        return 0
    # An update without steps still lifts leftover cordons, and saves refreshed values and the stack's outputs.
    log, started = _new_log(stack), time.monotonic()
    result = run_update(
        PULUMI_WRAPPER,
        ["--stack", stack.name, *flags],
        f"==> {'checking the nodes and saving the outputs of' if is_unchanged else 'updating'} {stack.name}",
        log,
        os.environ,
        folder=stack.folder,
        verbose=options.verbose or "--diff" in flags,  # the view cannot read that format
        known_warnings=preview.warnings if preview else (),
    )
    if result.code != INTERRUPTED and LOCKED.search(result.cause):
        # Only Pulumi can read this backend's lock, or another update has begun during the preview.
        require_dead_holders(target, holders_in_error(result.cause), force=False)
        recover_dead_update(target, yes=options.yes)
        return _update(stack, target, options)
    if is_unchanged and not result.code:
        print_result(f"{stack.name} is up to date.")
        return 0
    for line in summary.lines(stack.name, result, time.monotonic() - started, log, command):
        print_result(line)
    return result.code if result.code in (0, INTERRUPTED) else 1


def _check_flags(target: PulumiStack, flags: Sequence[str], *, is_confirmable: bool) -> None:
    """Raise CliError with every option that cannot be passed on."""
    names = (flag.partition("=")[0] for flag in flags)
    problems = [f"{name} cannot be passed on to Pulumi; {_REJECTED[name]}" for name in names if name in _REJECTED]
    problems += filter(None, [precheck_error(target.executable, flags)])
    if not is_confirmable:
        problems.append("--skip-preview leaves nothing to confirm; add --yes")
    if problems:
        raise CliError("\n".join(problems))


def _new_log(stack: StackFile) -> Path:
    """Return the path of a new log, in a private folder that Git ignores, and delete the stack's oldest logs."""
    folder = stack.folder / ".engine" / "logs" / stack.name
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    (folder.parent / ".gitignore").write_text("*\n", encoding="utf-8")
    for old in sorted(folder.iterdir())[: 1 - _KEPT_LOGS]:
        old.unlink(missing_ok=True)
    return folder / f"{datetime.now(UTC):%Y%m%dT%H%M%SZ}.log"
