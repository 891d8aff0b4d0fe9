"""Look up the file and line that set a config field of a node in a plan, or that cause a change."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path, format_path
from talos_stacks.machineconfig.diff import Change, is_redacted
from talos_stacks.machineconfig.final_config import argument_sources, generate_args
from talos_stacks.machineconfig.paths import ConfigPath, format_config_path
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.plan import Plan
from talos_stacks.machineconfig.provenance.origins import Origins, origins_table, trace_origins
from talos_stacks.machineconfig.provenance.trace import Origin
from talos_stacks.machinery import ConfigError
from talos_stacks.topology.stackfile.layers import ValueOrigins

Cause = Callable[[Change], str]
"""A function that describes which file causes a change."""
OriginsTable = Mapping[str, Mapping[str, Sequence[str]]]
"""The content of origins.json: under `set` and `removed`, each path's origins, newest first."""


class SourceLookup:
    """Finds the source of config fields. A node's origins are computed on its first lookup."""

    def __init__(self, plan: Plan, stack: str, settings: ValueOrigins | None = None) -> None:
        self._plan, self.stack_file = plan, f"Pulumi.{stack}.yaml"
        self._origins: dict[str, Origins | None] = {}
        self._settings = settings or ValueOrigins(self.stack_file)

    def file_of(self, key: Path) -> str:
        """Return the stack file or the shared file that has a key of the cluster."""
        return self._settings.location_of(key).file or self.stack_file

    def source_of(self, name: str, location: ConfigPath) -> str:
        """Return the file and line that last set or deleted a node's field, or a note that no file does."""
        node_origins = self._origins_of(name)
        if node_origins is None:
            return "machine configuration"
        return str(node_origins.origin(location.title, location.keys) or "no file sets it")

    def origin_of(self, name: str, change: Change) -> Origin | None:
        """Return what set the new value of a change, or what deleted the old one. None if no file does."""
        if (origins := self._origins_of(name)) is None:
            return None
        if change.kind != "removed":
            return origins.origin(change.document, change.path)
        deletions = (entry for entry in origins.removed if entry[0] == change.document)
        return next((steps[-1].origin for _, path, steps in deletions if is_within(change.path, path)), None)

    def table_of(self, name: str) -> dict[str, Mapping[str, list[str]]]:
        """Return a node's ``origins_table``, which is empty if its config cannot be traced."""
        origins = self._origins_of(name)
        return origins_table(origins) if origins else {}

    def _origins_of(self, name: str) -> Origins | None:
        if name not in self._origins:
            self._origins[name] = self._compute(name)
        return self._origins[name]

    def _compute(self, name: str) -> Origins | None:
        plan, node = self._plan, self._plan.topology.node(name)
        files = {
            path: Origin("", title=f"{self.file_of(keys[0])}, {format_path(keys[0])}")
            for path, keys in argument_sources(plan.topology, node).items()
        }
        try:
            patches = plan.patches[name]
            return trace_origins(generate_args(plan.topology, node, patches, placeholder_bundle()), patches, files)
        except ConfigError:  # generating the config can require a real secret, and the plan has only placeholders
            return None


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
