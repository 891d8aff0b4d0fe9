"""Inputs of the ImageFile resource, a boot image in a bucket."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Self

from talos_stacks.lifecycle.provider.inputs import PropertyTypes, check_inputs

_TYPES: PropertyTypes = {"url": str, "endpoint": str, "region": str, "bucket": str, "key": str, "largest": int}
LOCATION_KEYS = ("endpoint", "bucket", "key")
"""The properties that locate the file. The key identifies the image, so a new URL is only a new source for it."""


@dataclass(frozen=True)
class ImageFile:
    """An image to upload. ``url`` is its source. ``largest`` is the size in bytes of the smallest disk that uses it."""

    url: str
    endpoint: str
    region: str
    bucket: str
    key: str
    largest: int

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Build it from the resource's properties."""
        return cls(**{name: values[name] for name in _TYPES})

    @property
    def location(self) -> str:
        """The file's ``s3://`` URL, for messages."""
        return f"s3://{self.bucket}/{self.key}"


failures = partial(check_inputs, kinds=_TYPES, resource="ImageFile")
"""Yields the property and the reason for each invalid input."""


def changed_location(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return the changed properties that give the file a new location."""
    return [name for name in LOCATION_KEYS if state.get(name) != inputs.get(name)]
