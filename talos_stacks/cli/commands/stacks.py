"""`talos-stacks stacks`: list the stacks that `--all` selects, in their order."""

from typing import Any

import click

from talos_stacks.cli.decorators import command, output_option
lazy from talos_stacks.cli.options import Options, resolve_project
lazy from talos_stacks.core.console.terminal import print_json, print_result, warn
lazy from talos_stacks.engine.workspace.stack_order import StackOrder

_ABOUT = """List the stacks that --all selects, in the order in which `up --all` changes them: each after its
foundation and after the stacks in its `rollout.after`. This reads only the project's files.

Outside a lab, the stack `lab` is left out if its nodes have loopback addresses."""
_EPILOG = """examples:
  talos-stacks stacks
  talos-stacks stacks --with-backup

exit codes:
  0  success
  1  error; see stderr
  2  a stack file or the order is invalid; the stacks are still listed"""


@command("stacks", help=_ABOUT, epilog=_EPILOG)
@click.option("--with-backup", is_flag=True, help="leave out foundations, and clusters with `backup: false`")
@output_option()
def run(options: Options, with_backup: bool) -> int:
    order = StackOrder.read(resolve_project(options))
    order.warn_of_ignored_files()
    entries = [_entry(order, name) for name in order.names]
    if with_backup:
        entries = [entry for entry in entries if entry["backup"]]
    if options.output == "json":
        print_json({"stacks": entries})
    else:
        for entry in entries:
            print_result(entry["stack"])
    errors = order.errors()
    for error in errors:
        warn(error)
    return 2 if errors else 0


def _entry(order: StackOrder, name: str) -> dict[str, Any]:
    return {
        "stack": name,
        "after": [{"stack": other, "soak": soak} for other, soak in order.predecessors(name).items()],
        "backup": order.stacks[name].takes_snapshots,
    }
