"""Describe a planned update to the user."""

from collections.abc import Iterator

from talos_stacks.cli.commands.update.impact import UpdateImpact
from talos_stacks.cli.commands.update.plan import UpdatePlan
from talos_stacks.cli.output.reports import diff_lines, section
from talos_stacks.core.console.terminal import colorize
from talos_stacks.findings import plural
from talos_stacks.project import LOCK_FILE
from talos_stacks.project.install_packages import HASHES, REQUIREMENTS, decode, without_hashes
from talos_stacks.project.managed_files import MERGE_FOLDER, FileChange

_HAVE_USER_LINES = ("requirements.txt", "Pulumi.yaml", ".github/")
"""Files whose diff has no context lines, because the user's lines may contain credentials."""


def report_lines(plan: UpdatePlan) -> Iterator[str]:
    """Yield the diff of the files, the effect on the machine configs, and what is left to the user."""
    files = {change.name: change for change in reversed(plan.files) if not change.name.startswith(MERGE_FOLDER)}
    docs = [name for name in files if name.startswith("docs/")]
    for name in sorted(files.keys() - docs):
        yield from _file_lines(files[name])
    if docs:
        yield f"{colorize('update', 'bold')} {plural(len(docs), 'file')} in docs/"
    if plan.environment.value:
        yield plan.environment.value
    yield from _impact_lines(plan.impact)
    yield from section("left to you:", plan.notes)
    conflict = "conflict: patches/ keeps its copies of the built-in patches, because removing them leaves these errors:"
    yield from section(conflict, plan.conflicts)
    if plan.conflicts:
        yield "  fix them, or undo your changes to the copies, then run the update again"
        yield "  a copy that is deleted instead disables its built-in patch"
    yield from section("your own files call commands that this release does not have:", map(str, plan.removed_commands))
    yield from section("security fixes that the update cannot make for you:", map(str, plan.missing_fixes))


def _file_lines(change: FileChange) -> Iterator[str]:
    action = "create" if change.old is None else "delete" if change.new is None else "update"
    yield f"{colorize(action, 'bold')} {change.name}"
    if change.old is None or change.new is None or change.name in (LOCK_FILE, HASHES, "patches/README.md"):
        return
    old, new = change.old, change.new
    if change.name == REQUIREMENTS:  # its hashes would fill hundreds of lines
        old, new = (without_hashes(decode(content)).encode(errors="replace") for content in (old, new))
    yield from diff_lines(old, new, context=0 if change.name.startswith(_HAVE_USER_LINES) else 2)


def _impact_lines(impact: UpdateImpact) -> Iterator[str]:
    changes = (line for difference in impact.differences for line in difference.lines(name_stack=True))
    yield from section(f"the machine config of {plural(len(impact.differences), 'node')} changes:", changes)
    heading = "machine configs may change; compare them with the running nodes using `talos-stacks diff`:"
    yield from section(heading, impact.possible)
    if not (impact.differences or impact.possible or impact.conflicts):
        yield "\nthe patch files change no machine config"
    # Both sides are rendered by this release, so a change in what it passes to the templates does not show here.
    yield "a new release can also change machine configs in other ways; `talos-stacks preview` shows every change"
    yield from section("`talos-stacks check` reports these errors:", (*impact.errors, *impact.conflicts))
