"""Format a preview for the terminal."""

import re
from collections.abc import Iterator, Sequence

from talos_stacks.cli.commands.preview.batches import preview_batches
from talos_stacks.cli.commands.preview.changes import KUBERNETES_IMAGES, Preview, ValueChange, VersionChange
from talos_stacks.cli.output.batches import format_batches
from talos_stacks.cli.output.terminal import colorize
from talos_stacks.findings import join_names

_DRIFT_HINT = "add the edit to a patch, or revert it with `talos-stacks up --refresh`"


def lines(preview: Preview) -> Iterator[str]:
    """Yield the errors, the warnings, the changes in rollout order, the notes, and whether it is rejected."""
    for error in preview.errors:
        yield f"{colorize('error:', 'red')} {error}"
    for warning in preview.warnings:
        yield f"{colorize('warning:', 'yellow')} {warning}"
    for number, (title, rows) in enumerate(sections(preview), 1):
        yield colorize(f"{number}. {title}", "bold")
        yield from (f"   {_format_config_change(row) if isinstance(row, ValueChange) else row}" for row in rows)
    for note in preview.notes:
        yield f"{colorize('note:', 'bold')} {note}"
    if preview.errors:
        # Scripts look for a line that starts with this word, which is also the key of the errors in the JSON.
        yield f"{colorize('refused:', 'red')} fix the errors above before you run `up` in {preview.stack}"
    elif not preview.has_changes:
        yield f"no changes in {preview.stack}"


def sections(preview: Preview) -> Iterator[tuple[str, Sequence[str | ValueChange]]]:
    """Yield the title and rows of each section: the changes in rollout order, then what `up` leaves alone."""
    order = f"control planes one at a time, then workers, {preview.order.describe_workers()}"
    batches = {change: format_batches(batches) for change, batches in preview_batches(preview).items()}
    changed = [change for change in preview.changed if not _repeats_upgrade(change, preview.kubernetes)]
    manifests = [
        "objects that differ from Talos's or the stack's manifests are applied, right after the control planes"
    ]
    candidates: tuple[tuple[str, Sequence[str | ValueChange]], ...] = (
        (
            "Platform resources",
            [f"{step.op} {step.kind} {step.name}{_format_reasons(step.diff_reasons)}" for step in preview.resources]
            + batches["machines"],
        ),
        (f"Talos, with a reboot: {order}", [_format_version(change) for change in preview.talos] + batches["talos"]),
        (
            "Kubernetes, component by component",
            [_format_version(change) for change in preview.kubernetes] + batches["kubelets"],
        ),
        ("Nodes that join", _node_rows(preview.joining)),
        ("Nodes that rejoin after being reset or recreated", _erased_rows(preview.rejoining)),
        (f"Machine configs: {order}", [*changed, *batches["configurations"]]),
        (
            "Edited on the nodes, and reverted by this update: to keep an edit, add it to a patch",
            preview.edits(overwritten=True),
        ),
        ("Manifests", manifests if preview.manifests else ()),
        ("Talos API access", preview.talos_access),
        ("Nodes that leave", _erased_rows(preview.leaving)),
        (f"Edited on the nodes, and left alone by `up`: {_DRIFT_HINT}", preview.edits(overwritten=False)),
        ("Not compared, because the nodes are unreachable", preview.unreachable),
    )
    yield from ((title, rows) for title, rows in candidates if rows)


def format_nodes(names: Sequence[str]) -> str:
    """Return the names of a few nodes, and the number of the others."""
    return join_names(names, limit=4, conjunction="")


def _repeats_upgrade(change: ValueChange, upgrades: Sequence[VersionChange]) -> bool:
    """Return whether a change only sets the image, or the tag of one, that the Kubernetes section already shows."""
    patterns = (rf": (\S+:|){re.escape(upgrade.old)} -> \1{re.escape(upgrade.new)}$" for upgrade in upgrades)
    return change.path in KUBERNETES_IMAGES and any(re.search(pattern, change.text) for pattern in patterns)


def _node_rows(names: Sequence[str]) -> Sequence[str]:
    return [format_nodes(names)] if names else ()


def _erased_rows(names: Sequence[str]) -> Sequence[str]:
    """Name every node, because the user confirms that it is erased."""
    return [", ".join(names)] if names else ()


def _format_version(change: VersionChange) -> str:
    return f"{change.old} -> {change.new}{f': {format_nodes(change.machines)}' if change.machines else ''}"


def _format_config_change(change: ValueChange) -> str:
    cause = f"  {change.cause}" if change.cause else ""
    return f"{change.text}  ({change.impact.value}; {format_nodes(change.machines)}){cause}"


def _format_reasons(properties: Sequence[str]) -> str:
    return f" ({', '.join(properties)})" if properties else ""
