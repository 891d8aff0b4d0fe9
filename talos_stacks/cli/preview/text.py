"""A preview as people read it in a terminal."""

from collections.abc import Iterator, Sequence

from talos_stacks.cli.preview.changes import Changed, Moved, Preview
from talos_stacks.cli.terminal import paint

_SHOWN = 3
"""How many machines a line names."""
_CURE = "put it into a patch, or take it back with `talosctl edit machineconfig`"


def lines(found: Preview) -> Iterator[str]:
    """Yield the steps in the order of a run."""
    for refusal in found.refused:
        yield f"{paint('refused:', 'red')} {refusal}"
    for warning in found.warnings:
        yield f"{paint('warning:', 'yellow')} {warning}"
    for number, (title, rows) in enumerate(steps(found), 1):
        yield paint(f"{number}. {title}", "bold")
        yield from (f"   {_changed(row) if isinstance(row, Changed) else row}" for row in rows)
    if not (found.refused or found.changes_something):
        yield f"nothing changes in {found.stack}"


def steps(found: Preview) -> Iterator[tuple[str, Sequence[str | Changed]]]:
    """Yield what is done one after the other, then what is not: a title, and a row for each part."""
    turns = f"control planes one at a time, then workers, {found.workers_at_once} at a time"
    manifests = ["what differs in Kubernetes from Talos's manifests and the stack's is applied"]
    told: tuple[tuple[str, Sequence[str | Changed]], ...] = (
        ("The platform", [f"{each.op} {each.kind} {each.name}{_because(each.because)}" for each in found.resources]),
        (f"Talos, with a reboot: {turns}", [_moved(each) for each in found.talos]),
        ("Kubernetes, component by component", [_moved(each) for each in found.kubernetes]),
        ("Machines that join", _some(found.joining)),
        ("Machines that join again, as they were reset or are made anew", _some(found.again)),
        (f"Configurations: {turns}", found.changed),
        ("Manifests", manifests if found.manifests else ()),
        ("Machines that leave", _some(found.leaving)),
        (f"Changed on the machines by others, and left alone by `up`: {_CURE}", found.edited),
        ("Not compared, for they did not answer", found.silent),
    )
    yield from ((title, rows) for title, rows in told if rows)


def few(names: Sequence[str]) -> str:
    """Return some names, and how many more there are."""
    more = len(names) - _SHOWN
    return ", ".join(names) if more <= 1 else f"{', '.join(names[:_SHOWN])} and {more} more"


def _some(names: Sequence[str]) -> Sequence[str]:
    return [few(names)] if names else ()


def _moved(found: Moved) -> str:
    return f"{found.old} -> {found.new}{f': {few(found.machines)}' if found.machines else ''}"


def _changed(found: Changed) -> str:
    cause = f"  {found.cause}" if found.cause else ""
    return f"{found.told}  ({found.impact.value}; {few(found.machines)}){cause}"


def _because(properties: Sequence[str]) -> str:
    return f" ({', '.join(properties)})" if properties else ""
