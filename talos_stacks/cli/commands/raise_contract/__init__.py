"""`talos-stacks raise-contract`: move a stack to the next contract, without changing what its nodes do."""

from collections.abc import Sequence

import click

from talos_stacks.cli.commands.raise_contract.report import report_text
from talos_stacks.cli.decorators import SINGLE_STACK, command, stack_option, yes_option
from talos_stacks.cli.options import Options, selected_stack
from talos_stacks.cli.output.confirm import confirm
from talos_stacks.core.console.terminal import print_result
from talos_stacks.engine.contract_raise.plan import plan_raise, target_contract
from talos_stacks.machineconfig.contracts.file_edits import write

_ABOUT = """Raise versions.contract by one minor version. This changes the stack file and your patches, and needs no
state and no network. Commit the result, and roll it out with `up`.

Patches are rewritten where that is mechanical, and keep their comments. A part of the config with a setting that
has no new form keeps its old one. Your own templates are listed with their new form. Other stacks that share a
patch keep their configs. Each new default of the contract is declined in versions.withoutDefaults, or needs
--accept.

Nothing is written unless every node's config is proven to mean the same as before. If the command is
interrupted, all stacks still work; run it again with --to."""
_EPILOG = """examples:
  talos-stacks raise-contract --stack homelab --dry-run
  talos-stacks raise-contract --stack homelab
  talos-stacks raise-contract --stack homelab --to v1.14 --accept kube-proxy-config --yes

exit codes:
  0  the contract was raised, or can be raised (--dry-run)
  1  an error, described on stderr
  2  something is left to change or to accept first; nothing was written"""
_NOT_PROVEN = 2


@command("raise-contract", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@click.option("--to", metavar="CONTRACT", help="the next contract, such as v1.14; a stack that has it already keeps it")
@click.option(
    "--accept",
    multiple=True,
    metavar="NAME",
    help="take a new default, or a difference by its path, as the report names them; repeatable",
)
@click.option("--dry-run", is_flag=True, help="print the changes and write nothing")
@yes_option
def run(options: Options, to: str | None, accept: Sequence[str], dry_run: bool) -> int:
    """Plan, prove, report, confirm and write the raise."""
    stack = selected_stack(options)
    plan = plan_raise(stack, target_contract(stack, to), accept)
    if not plan.is_raise and not plan.edits:
        print_result(f"{stack.name} has contract {plan.contract} already")
        return 0
    print_result(report_text(plan))
    if not plan.is_proven:
        return _NOT_PROVEN
    if not dry_run:
        confirm(options, f"\nThis changes the files for contract {plan.contract}. No node is touched.", stack.name)
        write(stack.folder, plan.edits)
        print_result(
            f"{stack.name} has contract {plan.contract}; commit the changes, and roll them out with"
            f" `talos-stacks up --stack {stack.name}`"
        )
    return 0
