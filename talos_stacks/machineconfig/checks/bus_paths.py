"""Check the bus paths by which a machine config selects disks and links."""

import re
from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import leaves

_IN_FIELD = re.compile(r"^(.+/)$")
_IN_EXPRESSION = re.compile(r"""\.bus_path\s*==\s*["']([^"']+/)["']""")
_PATTERNS: dict[str | int, re.Pattern[str]] = {"busPath": _IN_FIELD, "match": _IN_EXPRESSION}


def check_bus_paths(final: FinalConfig) -> Iterator[Finding]:
    """Warn about a bus path that ends in a slash, because it matches no disk and no link.

    It is not an error, because an installed node runs with such an install disk.
    """
    if not any("busPath" in patch.text or "bus_path" in patch.text for patch in final.patches):
        return
    for document in final.configuration.documents:
        for path, value in leaves(document.values):
            if path and (pattern := _PATTERNS.get(path[-1])) and (match := pattern.search(str(value))):
                message = f"the bus path {match[1]} matches nothing, because Talos reports no trailing slash"
                yield final.finding(
                    message, "remove the slash in the stack file or the patch", title=document.title, path=path
                )
