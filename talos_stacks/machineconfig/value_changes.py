"""Find the values that differ between two configs, and format them for a preview."""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from talos_stacks.findings import join_names
from talos_stacks.machineconfig.impact_table import Impact
lazy from talos_stacks.machineconfig.diff import (
    ComparableConfig,
    compare_for_display,
    find_renames,
    for_publication,
    format_change,
)
lazy from talos_stacks.machineconfig.impact import Effect, effects, with_apply_mode
lazy from talos_stacks.machineconfig.paths import ConfigPath, Documents
lazy from talos_stacks.machineconfig.provenance.lookup import Cause
lazy from talos_stacks.topology import Node, Topology

_HEADER_KEYS = ("apiVersion", "kind", "name")


@dataclass(frozen=True)
class ValueChange:
    """A change of one machine config value, and the nodes that it affects. ``text`` may be published."""

    path: str
    text: str
    impact: Impact
    cause: str
    machines: tuple[str, ...] = ()
    setting: tuple[str | int, ...] = ()
    """The identity of the value under every contract. ``path`` is only for display."""
    document: str = field(default="", compare=False)
    """The displayed title of the value's document, if that is added or removed as a whole."""


def node_effects(
    topology: Topology, node: Node, old: Documents, new: Documents, *, upgrades: bool = False
) -> Sequence[Effect]:
    minor = topology.talos_of(node).minor
    return with_apply_mode(effects(old, new, minor, upgrades=upgrades), topology.rollout.apply_mode, minor)


def value_changes(
    old: ComparableConfig, new: ComparableConfig, predicted: Sequence[Effect], cause: Cause
) -> list[ValueChange]:
    """Return the changed values of these effects. Each effect has at least one row."""
    # With a new format, nearly every value moves, which would hide those that change.
    changes = (
        () if any(effect.location is None for effect in predicted) else compare_for_display(old.redacted, new.redacted)
    )
    rows, shown = [], set[Effect]()
    old_titles = dict(zip(old.redacted, old.documents, strict=True))
    renames = {title: old_titles[before] for title, before in find_renames(old.redacted, new.redacted).items()}
    for change in changes:
        side = old if change.kind == "removed" else new
        title = dict(zip(side.redacted, side.documents, strict=True))[change.document]  # a name can be redacted
        matching = [effect for effect in predicted if effect.overlaps(title, change.path)]
        if change.document in renames:
            matching += [effect for effect in predicted if effect.overlaps(renames[change.document], ())]
        shown.update(matching)
        is_renamed = change.document in renames or title in renames.values()
        is_whole = not is_renamed and (title in old.documents) != (title in new.documents)
        for impact in dict.fromkeys(effect.impact for effect in matching):  # none for a value that only moves
            rows.append(
                ValueChange(
                    path=str(change.location),
                    text=format_change(for_publication(change)),
                    impact=impact,
                    cause=cause(change),
                    setting=change.location.setting,
                    document=str(ConfigPath(change.document)) if is_whole else "",
                )
            )
    others = (effect for effect in predicted if effect not in shown)
    return [*rows, *(ValueChange(effect.subject, f"~ {effect.subject}", effect.impact, "") for effect in others)]


def merge_value_changes(changes: Mapping[str, Sequence[ValueChange]]) -> tuple[ValueChange, ...]:
    rows: dict[ValueChange, list[str]] = {}
    for name, node_changes in changes.items():
        for change in node_changes:
            rows.setdefault(change, []).append(name)
    return tuple(replace(change, machines=tuple(names)) for change, names in rows.items())


def join_document_changes(changes: Iterable[ValueChange]) -> list[ValueChange]:
    """Join the values of a new or removed document into one change, if they have the same effect, nodes and file."""
    groups: dict[object, list[ValueChange]] = {}
    for change in changes:
        key: object = change
        if change.document and change.path.startswith(f"{change.document}:"):
            sign = change.text[0]
            file = re.sub(r":\d+", "", change.cause)
            key = (sign, change.document, change.impact, change.machines, file)
        groups.setdefault(key, []).append(change)
    return [_join_values(group) if len(group) > 1 else group[0] for group in groups.values()]


def _join_values(changes: Sequence[ValueChange]) -> ValueChange:
    """Leave out the keys that the document's title repeats."""
    first = changes[0]
    start = f"{first.text[0]} {first.document}"
    header = [f"{first.document}:{key}" for key in _HEADER_KEYS]
    values = "; ".join(change.text.removeprefix(f"{start}:") for change in changes if change.path not in header)
    return replace(first, path=first.document, text=f"{start}:{values}" if values else start)


def format_value_change(change: ValueChange, remark: str = "") -> str:
    """Format a change with its effect, its nodes and its cause. ``remark`` follows the nodes."""
    cause = f"  {change.cause}" if change.cause else ""
    return f"{change.text}  ({change.impact.value}; {format_nodes(change.machines)}{remark}){cause}"


def format_nodes(names: Sequence[str]) -> str:
    return join_names(names, limit=4, conjunction="")
