"""The file of a boot image in a bucket, as a resource: what it is given, and what another one is."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any, Self

from talos_stacks.lifecycle.provider.inputs import Kinds, mistakes

_KINDS: Kinds = {"url": str, "endpoint": str, "region": str, "bucket": str, "key": str, "largest": int}
PLACE = ("endpoint", "bucket", "key")
"""Where the file is. Its key says which image it is, so another URL is the same file from somewhere else."""


@dataclass(frozen=True)
class ImageFile:
    """``url`` is where the image is had from; ``largest`` is the smallest disk in bytes that is made from it."""

    url: str
    endpoint: str
    region: str
    bucket: str
    key: str
    largest: int

    @classmethod
    def of(cls, values: Mapping[str, Any]) -> Self:
        """Take properties of the resource."""
        return cls(**{name: values[name] for name in _KINDS})

    @property
    def place(self) -> str:
        """Where it is, for people."""
        return f"s3://{self.bucket}/{self.key}"


failures = partial(mistakes, kinds=_KINDS, resource="ImageFile")
"""Yields what is wrong with inputs."""


def moved(state: Mapping[str, Any], inputs: Mapping[str, Any]) -> list[str]:
    """Return what puts the file elsewhere."""
    return [name for name in PLACE if state.get(name) != inputs.get(name)]
