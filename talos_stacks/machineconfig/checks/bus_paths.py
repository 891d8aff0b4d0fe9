"""Check the bus paths by which a machine config selects disks and links."""

import re
from collections.abc import Iterator, Sequence

from talos_stacks.core.sharing import once_per_object
from talos_stacks.core.trees import children
from talos_stacks.findings import Finding, Path
from talos_stacks.machineconfig.final_config import FinalConfig

_IN_FIELD = re.compile(r"^(.+/)$")
_IN_EXPRESSION = re.compile(r"""\.bus_path\s*==\s*["']([^"']+/)["']""")
_PATTERNS: dict[str | int, re.Pattern[str]] = {"busPath": _IN_FIELD, "match": _IN_EXPRESSION}


def check_bus_paths(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a bus path that ends in a slash, because it matches no disk and no link.

    It is not an error, because an installed node runs with such an install disk.
    """
    for document in final.configuration.documents:
        for path, bus_path in _paths_with_slash(document.values):
            message = f"the bus path {bus_path} matches nothing, because Talos reports no trailing slash"
            yield final.finding(
                message, "remove the slash in the stack file or the patch", title=document.title, path=path
            )


@once_per_object
def _paths_with_slash(values: object) -> Sequence[tuple[Path, str]]:
    """Return the location and text of each bus path in a map or list that ends in a slash."""
    found: list[tuple[Path, str]] = []
    for key, value in children(values):
        if isinstance(value, dict | list):
            found += (((key, *path), bus_path) for path, bus_path in _paths_with_slash(value))
        elif (pattern := _PATTERNS.get(key)) and (match := pattern.search(str(value))):
            found.append(((key,), match[1]))
    return found
