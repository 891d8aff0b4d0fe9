"""Types that all COSI resources share, and their encoding."""

import json
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Protocol, Self

from google.protobuf.message import Message

from talos_stacks.clients.talos.gen.resources_pb2 import LinkStatusSpec, UnattendedInstallStatusSpec
from talos_stacks.simulator.machine.services.status import ServiceContext
from talos_stacks.simulator.machine.volume_manager import VolumeManager

Value = int | str | bytes


class ResourceContext(ServiceContext, Protocol):
    """The state of a boot session that resources are computed from."""

    boot_id: str
    versions: Versions
    links: dict[str, LinkStatusSpec]
    volumes: VolumeManager
    install_status: UnattendedInstallStatusSpec


@dataclass(frozen=True)
class Item:
    """One resource: its ID, and its spec as protobuf and as YAML (usually in JSON syntax)."""

    id: str
    proto: bytes
    yaml: str

    @classmethod
    def of(cls, name: str, spec: Message, **overrides: object) -> Self:
        """Derive the YAML from the scalar fields that are set: keys in camel case, and bytes as MAC addresses."""
        values = {
            field.camelcase_name: field.enum_type.values_by_number[value].name.lower() if field.enum_type else value
            for field, value in spec.ListFields()
            if not field.message_type
        }
        text = json.dumps(
            values | overrides, default=lambda value: value.hex(":") if isinstance(value, bytes) else [*value]
        )
        return cls(name, spec.SerializeToString(), text)


@dataclass(frozen=True)
class ResourceType:
    """A resource type.

    Attributes:
        items: Yields the current resources of this type.
        sensitive: Whether reading requires os:admin.
        sensitive_since: The first Talos minor version in which that holds.
        since: The first Talos minor version that has this type.
        columns: The table columns, as name and JSONPath into the YAML spec.
    """

    type: str
    namespace: str
    aliases: tuple[str, ...]
    items: Callable[[ResourceContext], Iterator[Item]]
    sensitive: bool = False
    since: int = 0
    columns: tuple[tuple[str, str], ...] = ()
    sensitive_since: int = 0

    def is_sensitive_in(self, minor: int) -> bool:
        return self.sensitive and minor >= self.sensitive_since

    @property
    def names(self) -> tuple[str, ...]:
        plural = self.type.partition(".")[0].lower()
        return (plural, singular(plural))


def singular(plural: str) -> str:
    if plural.endswith("ies"):
        return plural.removesuffix("ies") + "y"
    return plural.removesuffix("es") if plural.endswith("ses") else plural.removesuffix("s")


class Versions:
    """The resource versions of one boot session. A version is incremented when the resource's content changes."""

    def __init__(self) -> None:
        self._current: dict[str, tuple[bytes, int]] = {}
        self.changed: dict[str, float] = {}
        """The Unix time at which each resource last changed."""

    def of(self, key: str, content: bytes) -> int:
        """Return the version of a resource that now has this content. Versions start at 1."""
        before, version = self._current.get(key, (b"", 0))
        if before != content or not version:
            self._current[key] = (content, version + 1)
            self.changed[key] = time.time()
        return self._current[key][1]


def message(*fields: tuple[int, Value]) -> bytes:
    """Encode fields given as (number, value). Empty and zero values are omitted, as in proto3."""
    return b"".join(_field(number, value) for number, value in fields if value)


def _field(number: int, value: Value) -> bytes:
    if isinstance(value, int):
        return _varint(number << 3) + _varint(value)
    data = value.encode() if isinstance(value, str) else value
    return _varint(number << 3 | 2) + _varint(len(data)) + data


def _varint(value: int) -> bytes:
    parts = bytearray()
    while value > 0x7F:
        parts.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes((*parts, value))
