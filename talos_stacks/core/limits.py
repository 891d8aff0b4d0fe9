"""Limits of inputs. docs/reference/limits.md states them for users."""

import errno
from collections.abc import Callable
from pathlib import Path
from typing import Any

SETTINGS_BYTES = 4 << 20
"""A file that a person writes, such as a stack file."""
CONFIG_BYTES = 128 << 10
"""The variable with a stack's configuration. This is Linux's limit for one variable."""
DATA_BYTES = 64 << 20
"""A file that a program writes, such as the hardware inventory or the source of an import."""
NODE_PATCH_BYTES = 32 << 20
"""The patches and manifests of one node. A running node accepts no larger message. Its final config has a lower limit,
but comments, overridden values, Secrets and the manifests of the bootstrap only are not in that."""
STACK_PATCH_BYTES = 128 << 20
"""The patches and manifests of all nodes. The state has each config three times, and Pulumi passes at most 400 MiB."""
DEPTH = 100
"""Levels of YAML, JSON or TOML."""
YAML_ENTRIES = 200_000
"""Keys, list items and documents in a YAML file."""
CEL_LENGTH = 10_000
"""Characters of a CEL expression."""
CEL_LOOPS = 4
"""Macros, such as ``all``, inside each other."""
HEALTH_CHECK_STEPS = 200_000
"""Steps to evaluate a health check on one object."""
SELECTOR_DEPTH = 50
"""Levels of a CEL expression in a machine config."""
SELECTOR_STEPS = 10_000
"""Steps to evaluate a selector on one device."""


class NestingError(ValueError):
    """JSON or TOML with more than ``DEPTH`` levels."""

    def __init__(self) -> None:
        super().__init__(f"it is nested more than {DEPTH} levels deep")


def require_size(name: object, size: int, limit: int) -> None:
    """Raise OSError if an input is too large, so that readers report it like any file that they cannot read."""
    if size > limit:
        raise OSError(errno.EFBIG, f"it is larger than the limit of {limit >> 20} MiB", str(name))


def read_bytes(path: Path, limit: int = SETTINGS_BYTES) -> bytes:
    """Return the content of a regular file. Raises OSError, also if it is too large."""
    require_size(path, path.stat().st_size, limit)
    return path.read_bytes()


def read_text(path: Path, limit: int = SETTINGS_BYTES, errors: str = "strict") -> str:
    """Return the text of a file or a pipe, without a byte order mark. Raises OSError and UnicodeDecodeError."""
    require_size(path, path.stat().st_size, limit)
    with path.open(encoding="utf-8-sig", errors=errors) as file:
        text = file.read(limit + 1)
    require_size(path, len(text), limit)
    return text


def read_hint(error: OSError) -> str:
    return "make it smaller" if error.errno == errno.EFBIG else "make it readable"


def parse_nested(parse: Callable[[str], Any], text: str) -> Any:
    """Call a JSON or TOML parser. Raises its errors, and NestingError."""
    try:
        result = parse(text)
    except RecursionError:
        raise NestingError from None
    level = [result]
    for _ in range(DEPTH + 1):
        containers = [item for item in level if isinstance(item, dict | list)]
        if not containers:
            return result
        level = [child for item in containers for child in (item.values() if isinstance(item, dict) else item)]
    raise NestingError
