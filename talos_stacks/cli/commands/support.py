"""`talos-stacks support`: write one archive for a bug report."""

from pathlib import Path

import click

from talos_stacks.cli.decorators import PATH, SINGLE_STACK, command, stack_option, talosconfig_option
lazy from talos_stacks.cli.options import Options, selected_stack_ref
lazy from talos_stacks.core.console.terminal import print_progress, print_result
lazy from talos_stacks.engine.support.archive import prepare_target, write_archive
lazy from talos_stacks.engine.support.collect import collect
lazy from talos_stacks.findings import plural

_ABOUT = """Write one archive for a bug report, with the versions, the stack file, the status, the logs of the last
runs, and each node's services and logs. Only what is clearly public stays. Nothing is changed or sent.

What cannot be read is left out, and the command and the archive's missing.txt say why. The nodes are queried at the
same time, each for at most 30 seconds. If the state is unreadable, pass an os:admin talosconfig to include the nodes.

The archive has no machine config and no log of a pod. It does have names and addresses. Only you can read the file,
and Git ignores it."""
_EPILOG = """examples:
  talos-stacks support --stack prod
  talos-stacks support --stack prod --talosconfig talosconfig --out report.tar.gz

exit codes:
  0  the archive was written, even if parts are missing
  1  error; see stderr"""
_SHOWN_GAPS = 10


@command("support", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@talosconfig_option
@click.option("--out", type=PATH, metavar="FILE", help="the new .tar.gz file (default: in .engine/support/)")
def run(options: Options, out: Path | None) -> int:
    stack = selected_stack_ref(options)
    path = prepare_target(stack, out)
    print_progress(f"collecting the status and the logs of {stack.name}")
    report = collect(stack, options.talosconfig)
    write_archive(path, report.files)
    for gap in report.missing[:_SHOWN_GAPS]:
        print_result(f"missing: {gap.splitlines()[0]}")
    if more := report.missing[_SHOWN_GAPS:]:
        print_result(f"and {len(more)} more; see missing.txt")
    shown = path.relative_to(Path.cwd()) if path.is_relative_to(Path.cwd()) else path
    print_result(f"wrote {plural(len(report.files), 'file')} to {shown}")
    print_result("Names, addresses and other clearly public text were kept. Read the files before you share them.")
    return 0
