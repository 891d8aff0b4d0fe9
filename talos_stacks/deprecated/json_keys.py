"""Keep the JSON keys of earlier releases beside their new names."""

from collections.abc import Mapping
from typing import Any


def with_deprecated_keys(data: Mapping[str, Any], **new_names: str) -> dict[str, Any]:
    """Return ``data`` with each keyword as one more key, which repeats the value of the key that it names."""
    return {**data, **{old: data[new] for old, new in new_names.items()}}
