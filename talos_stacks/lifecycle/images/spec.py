"""Inputs of the ImageFile resource, a boot image in a bucket."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from talos_stacks.lifecycle.inputs import ResourceInputs, check_inputs, wire

LOCATION_KEYS = ("endpoint", "bucket", "key")
"""The properties that locate the file. The key identifies the image, so a new URL is only a new source for it."""


@dataclass(frozen=True)
class ImageFile(ResourceInputs):
    """An image to upload. ``url`` is its source. ``largest`` is the size in bytes of the smallest disk that uses it."""

    url: str = field(metadata=wire("url", str))
    endpoint: str = field(metadata=wire("endpoint", str))
    region: str = field(metadata=wire("region", str))
    bucket: str = field(metadata=wire("bucket", str))
    key: str = field(metadata=wire("key", str))
    largest: int = field(metadata=wire("largest", int))

    @property
    def location(self) -> str:
        """The file's ``s3://`` URL, for messages."""
        return f"s3://{self.bucket}/{self.key}"


failures = partial(check_inputs, kinds=ImageFile.property_types(), resource="ImageFile")


def changed_location(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    return [name for name in LOCATION_KEYS if state.get(name) != inputs.get(name)]
