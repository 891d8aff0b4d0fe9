"""Check that Pulumi can pass a stack's configuration to the program."""

import json
from collections.abc import Iterator
from typing import Any

from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.core import limits
from talos_stacks.findings import Finding, Location
from talos_stacks.project import PROJECT
from talos_stacks.topology import stackfile
from talos_stacks.topology.stackfile.syntax import is_encrypted

_LISTED_VALUES = 3
_ENCRYPTION_OVERHEAD = 64
"""More than the bytes that encryption adds to a value, so that a secret's size is never overestimated."""


def check_config_size(file: StackFile) -> Iterator[Finding]:
    """Report a configuration that is too large for Linux. Shared files do not count, because the program reads them."""
    config = stackfile.read(file.name, file.folder, merge=False).config
    values = {key if ":" in key else f"{PROJECT}:{key}": _as_passed(value) for key, value in config.items()}
    size = len(f"PULUMI_CONFIG={_to_json(values)}\0".encode(errors="replace"))
    if size > limits.CONFIG_BYTES:
        message = (
            f"the configuration has {size / 1024:.1f} KiB, but Pulumi passes it in one variable, which Linux limits to"
            f" {limits.CONFIG_BYTES >> 10} KiB"
        )
        largest = sorted(values, key=lambda key: len(values[key]), reverse=True)[:_LISTED_VALUES]
        sizes = (f"{key.removeprefix(f'{PROJECT}:')} ({len(values[key]) / 1024:.1f} KiB)" for key in largest)
        message += f"; its largest values: {', '.join(sizes)}"
        hint = (
            'move what is not secret to files in patches/manifests/, which a patch reads with include("manifests/NAME")'
        )
        yield Finding(Location(file.path.name), message, hint)


def _as_passed(value: Any) -> str:
    """Return the text that Pulumi passes for a value, or for a secret, a text that is almost as long."""
    if is_encrypted(value):
        return "x" * (len(value["secure"]) * 3 // 4 - _ENCRYPTION_OVERHEAD)
    return value if isinstance(value, str) else _to_json(value)


def _to_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))
