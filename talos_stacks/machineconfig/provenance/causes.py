"""Name the file and line that cause a change of a machine config."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache

from talos_stacks.machineconfig.change_text import is_redacted
from talos_stacks.machineconfig.diff import Change
from talos_stacks.machineconfig.paths import format_config_path

Cause = Callable[[Change], str]
"""A function that describes which file causes a change."""
OriginsTable = Mapping[str, Mapping[str, Sequence[str]]]
"""The content of origins.json: under `set` and `removed`, each path's origins, newest first."""


def cause_finder(new: Callable[[], OriginsTable], old: Callable[[], OriginsTable] | None) -> Cause:
    """Return a function that finds a change's origin. Each side's origins table is built on first use."""
    after, before = cache(new), cache(old or dict)

    def cause(change: Change) -> str:
        if change.kind != "removed":
            return _newest_origin(after().get("set", {}), change)
        if deleted := after().get("removed", {}).get(format_config_path(change.document, change.path)):
            return deleted[0]
        old_origin = _newest_origin(before().get("set", {}), change)
        return f"was set by {old_origin}" if old_origin else "no file sets it"

    return cause


def _newest_origin(table: Mapping[str, Sequence[str]], change: Change) -> str:
    path = format_config_path(change.document, change.path)
    if path in table:
        return table[path][0]
    origins = [steps[0] for below, steps in table.items() if below.startswith((f"{path}[", f"{path}.", f"{path}:"))]
    if is_redacted(change.old) or is_redacted(change.new):
        origins.sort()  # The table has the order of the keys, so its first origin would tell where a secret key sorts.
    return origins[0] if origins else ""
