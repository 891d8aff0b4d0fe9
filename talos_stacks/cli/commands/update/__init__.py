"""`talos-stacks update`: move a project to the installed release.

``plan`` collects the changes and renders their effect. Nothing is written until the user has seen the ``report``.
"""

import click

from talos_stacks.cli.commands.update.plan import apply_update, plan_update
from talos_stacks.cli.commands.update.report import report_lines
from talos_stacks.cli.decorators import command, yes_option
from talos_stacks.cli.options import Options, resolve_project
from talos_stacks.cli.output.confirm import confirm
from talos_stacks.core.console.terminal import print_progress, print_result, warn
from talos_stacks.engine.workspace.checks import unguarded_workflows

_ABOUT = """Update a project's own files to the installed release of talos-stacks. The command shows the diff and
asks first. It keeps the files that you changed, and touches neither stack files nor clusters.

It updates the pins in requirements.txt, the Makefile, the provider launcher, __main__.py, Pulumi.yaml, pipelines/,
renovate.json, docs/ and .venv. Unmodified copies of built-in patches are deleted, because the package
has them.

Before it asks, the command also prints the effect on each node's machine config. The new versions of the files that
you changed go to out/talos-stacks-update/. If the update is interrupted, the project still works; run the command
again to finish."""
_EPILOG = """examples:
  pipx install --force URL_OF_THE_NEW_WHEEL && talos-stacks update
  talos-stacks update --dry-run
  talos-stacks update --yes

exit codes:
  0  the project is up to date, or can be updated (--dry-run)
  1  an error, described on stderr
  2  a conflict keeps patches/ from being updated; the other files are not affected by it"""
_CONFLICT = 2


@command("update", help=_ABOUT, epilog=_EPILOG)
@click.option("--dry-run", is_flag=True, help="print the changes and write nothing")
@yes_option
def run(options: Options, dry_run: bool) -> int:
    """Plan, report, confirm and apply the update."""
    folder = resolve_project(options)
    for finding in unguarded_workflows(folder):
        warn(str(finding))
    plan = plan_update(folder)
    if plan.is_empty and not (plan.conflicts or plan.missing_fixes or plan.removed_commands):
        print_result(f"{folder} is up to date with talos-stacks {plan.version}")
        return 0
    print_result("\n".join(report_lines(plan)))
    if not (dry_run or plan.is_empty):
        confirm(options, f"\nThis updates {folder} to talos-stacks {plan.version}.", "update")
        apply_update(folder, plan, print_progress)
        print_result(
            f"updated to talos-stacks {plan.version}; review and commit the changes, then run `talos-stacks preview`"
        )
    return _CONFLICT if plan.conflicts else 0
