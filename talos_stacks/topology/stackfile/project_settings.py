"""Find cluster settings in Pulumi.yaml. Pulumi does not merge them with those of a stack file."""

from collections.abc import Callable, Iterator, Mapping
from typing import Any

from talos_stacks.findings import Finding, Location
from talos_stacks.machinery.yaml.entries import Entry
from talos_stacks.topology.loader import cluster_keys
from talos_stacks.topology.stackfile.values import PARTS, Reader, short_key

PROJECT_FILE = "Pulumi.yaml"
_DECLARATION = frozenset(("type", "description", "secret", "items"))
_CLUSTER_HINT = (
    "move the settings to a file such as shared/base.yaml, and name it with `extends` in each stack's cluster; see"
    " docs/reference/extends.md"
)
_FOUNDATION_HINT = "move the settings to the stack file; only a cluster can share settings, with `extends`"


def find_ignored_settings(root: Entry, stack: Mapping[str, Any], is_read: Callable[[str], bool]) -> Iterator[Finding]:
    """Yield the settings of a project file that do not reach a stack with the config ``stack``. Raises ConfigError.

    ``is_read`` returns whether a patch or the user's own program reads a config key.
    """
    config = root.get("config")
    known = cluster_keys(stack["cluster"]).keys if "cluster" in stack else {}
    for entry in (*root.keys, *(config.keys if config else ())):
        written = str(entry.path[-1])
        key = short_key(written).partition(".")[0]
        is_declaration = bool(entry.keys) and all(child.path[-1] in _DECLARATION for child in entry.keys)
        if is_declaration or entry.path == ("name",):
            continue
        if key in PARTS:
            is_ignored = key in stack
        else:
            value = entry.get("value") or entry.get("default") or entry
            is_setting = key in known and ("." in written or known[key].resembles(Reader().value(value)))
            is_ignored = is_setting and not is_read(short_key(written))
        if is_ignored:
            message = "has no effect, because Pulumi does not merge it into a stack's settings"
            hint = _FOUNDATION_HINT if key == "foundation" else _CLUSTER_HINT
            yield Finding(Location(PROJECT_FILE, entry.line, (written,)), message, hint)
