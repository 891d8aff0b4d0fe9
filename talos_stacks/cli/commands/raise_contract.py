"""`talos-stacks raise-contract`: move a stack to the next contract, without changing what its nodes do."""

import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any
lazy import shlex

import click

from talos_stacks.cli.decorators import SINGLE_STACK, command, files_only_option, stack_option, yes_option
lazy from talos_stacks.cli.options import Options, selected_stack
lazy from talos_stacks.cli.output.confirm import confirm
lazy from talos_stacks.cli.output.reports import diff_lines, section
lazy from talos_stacks.core.console.hints import DATA, address_command
lazy from talos_stacks.core.console.terminal import colorize, print_result
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.core.secrets.formats import PRIVATE_KEY
lazy from talos_stacks.engine.contract_raise.patches import ManualEdit
lazy from talos_stacks.engine.contract_raise.plan import RaisePlan, plan_raise, target_contract
lazy from talos_stacks.engine.declaration import warn_of_caveats, with_declared_cluster
lazy from talos_stacks.findings import join_names, plural, show
lazy from talos_stacks.machineconfig import Plan
lazy from talos_stacks.machineconfig.contracts.file_edits import Edit, write
lazy from talos_stacks.machineconfig.contracts.meaning import Difference
lazy from talos_stacks.machineconfig.contracts.patch_rewrite import condition
lazy from talos_stacks.machineconfig.model import PATCH, parse
lazy from talos_stacks.machineconfig.placeholder import with_all_markers
lazy from talos_stacks.machineconfig.provenance.trace import MISSING
lazy from talos_stacks.machineconfig.redaction import find_plaintext_secrets, is_hidden, is_machine_secret

_GUIDE = "docs/how-to/raise-contract.md"
_HIDDEN = "***"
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


def report_text(plan: RaisePlan) -> str:
    """Return the report, without the secrets that patches have in plaintext."""
    text = with_all_markers(PRIVATE_KEY.sub(_HIDDEN, "\n".join(_lines(plan))))
    for secret in sorted(_plaintext_secrets(plan.old), key=len, reverse=True):
        if "\n" not in secret.strip():
            text = text.replace(secret.strip(), _HIDDEN)
        for line in filter(None, map(str.strip, secret.splitlines())):
            text = re.sub(rf"(?m)(?<=  ){re.escape(line)}(?=\x1b|$)", _HIDDEN, text)
    return text


def _lines(plan: RaisePlan) -> Iterator[str]:
    for edit in plan.edits if plan.is_proven else ():
        yield from _edit_lines(edit)
    required = [task for task in plan.tasks if task.is_required]
    optional = (task for task in plan.tasks if not task.is_required)
    yield from section("deprecated, but works as it is:", _task_lines(optional))
    yield from section(
        "parts that versions.withoutDefaults keeps in their old form, and what the new one would take:",
        (f"{task.part}: {task.location}: {task.message}" for task in plan.kept),
    )
    yield from section("change these by hand first:", _task_lines(required))
    if required:
        yield "  Until the stack is raised, a patch needs both forms. Put them in a file that ends in .yaml.j2:"
        yield from (f"    {line}" for line in (condition(plan.contract), "NEW", "{% else %}", "OLD", "{% endif %}"))
    yield from section("new warnings:", plan.warnings)
    yield from section("errors in the result (lines refer to the rewritten files):", plan.errors)
    yield from section(
        "new defaults that are declined (to take one, pass --accept NAME, or remove it from versions.withoutDefaults):",
        (f"{default.name}: {default.effect}" for default in plan.declined),
    )
    accepted = [difference for difference in plan.differences if plan.is_accepted(difference)]
    others = [difference for difference in plan.differences if not plan.is_accepted(difference)]
    acceptable = [difference for difference in others if not difference.is_identity]
    yield from section("accepted changes:", _difference_lines(accepted))
    yield from section("changes that need your acceptance:", _difference_lines(acceptable))
    yield from section(
        "names, keys and certificates that would change; correct the patch that sets them:",
        _difference_lines(difference for difference in others if difference.is_identity),
    )
    yield _verdict(plan, acceptable)


def _verdict(plan: RaisePlan, acceptable: list[Difference]) -> str:
    if plan.is_proven:
        nodes, rest = plural(len(plan.old.topology.nodes), "node"), ", apart from the accepted changes"
        proof = f"proven: with contract {plan.contract}, the config of {nodes} means the same"
        return proof + rest * bool(plan.differences)
    verdict = f"not proven, so nothing was written ({_GUIDE})"
    if len(acceptable) < plan.obstacles:
        return verdict
    names = sorted({*plan.accepted_names, *map(_name_of, acceptable)})
    flags = " ".join(f"--accept {shlex.quote(name)}" for name in names)
    command = address_command(f"talos-stacks raise-contract --stack {plan.stack} {flags}")
    return f"{verdict}; to accept these changes, run\n  {command}"


def _edit_lines(edit: Edit) -> Iterator[str]:
    if edit.new.content is None:
        yield f"{colorize('delete', 'bold')} {edit.old.name}, which the contract does not need"
        return
    action = "create" if edit.old.content is None else "update"
    yield f"{colorize(action, 'bold')} {edit.old.name}{f', now {edit.new.name}' * (edit.new.name != edit.old.name)}"
    yield from diff_lines(edit.old.content or b"", edit.new.content, context=2 * edit.old.name.startswith("patches/"))


def _task_lines(tasks: Iterable[ManualEdit]) -> Iterator[str]:
    for task in tasks:
        yield f"{task.location}: {task.message}"
        yield from (f"{DATA}  {line}" for line in task.replacement.splitlines())


def _name_of(difference: Difference) -> str:
    return difference.default.name if difference.default else difference.path


def _difference_lines(differences: Iterable[Difference]) -> Iterator[str]:
    by_name: dict[str, list[Difference]] = {}
    for difference in differences:
        by_name.setdefault(_name_of(difference), []).append(difference)
    for name, group in by_name.items():
        nodes = join_names(dict.fromkeys(node for difference in group for node in difference.nodes), limit=3)
        default, old, new = (
            group[0].default,
            _shown(group[0], group[0].change.old),
            _shown(group[-1], group[-1].change.new),
        )
        yield f"{name}: {default.effect if default else f'{old} becomes {new}'} ({nodes})"


def _shown(difference: Difference, value: Any) -> str:
    if value is MISSING:
        return "nothing"
    path = difference.change.path
    if (difference.is_identity and path != ("hostname",)) or is_hidden(difference.change.document, path, value):
        return "a value"
    return show(with_all_markers(value) if isinstance(value, str) else value)


def _plaintext_secrets(plan: Plan) -> set[str]:
    texts = {patch.text for patches in plan.patches.values() for patch in patches if not patch.is_built_in}
    return {
        entry.text
        for document in (document for text in texts for document in parse(text))
        for entry in (*find_plaintext_secrets(document), *(e for e in document.entries if is_machine_secret(e.path)))
        if entry.text.strip() and entry.path[-1] != PATCH
    }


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
@files_only_option
@yes_option
def run(options: Options, to: str | None, accept: Sequence[str], dry_run: bool) -> int:
    stack = selected_stack(options)
    declared = with_declared_cluster(stack, files_only=options.files_only) if stack.has_cluster else stack
    warn_of_caveats(declared)
    if declared.program_patches:
        raise CliError(
            f"the program of {stack.name} passes patches, which this command cannot rewrite; move them to files"
        )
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
