"""Select a disk by its location or identity, never by a device name that depends on discovery order."""

import re
from typing import Annotated, Any, Literal, Self

from pydantic import BeforeValidator, GetJsonSchemaHandler, ValidationInfo, field_validator, model_validator
from pydantic_core import CoreSchema

from talos_stacks.topology.model import Model, reject
from talos_stacks.topology.types import Flag, Text

_IDENTIFYING = ("bus_path", "serial", "wwid", "uuid", "path")
_SELECTOR_HINT = "add busPath, serial or wwid, as shown by talosctl get disks"
_PATH_HINT = "use its busPath, serial or wwid, or its link in /dev/disk/by-id"


class Disk(Model):
    """A disk selector. One of busPath, serial, wwid, uuid and path is required; model and type only narrow it."""

    ambiguous: Flag | None = None
    """Accept an install disk that may match another disk later: a device name such as /dev/sda, a wildcard, or keys
    that only narrow. It is meant for imported nodes, and causes a warning."""
    bus_path: Text | None = None
    """The disk's bus path, such as /pci0000:00/0000:00:17.0/ata1/host0/target0:0:0/0:0:0:0."""
    serial: Text | None = None
    """The disk's serial number, as shown by `talosctl get disks`."""
    wwid: Text | None = None
    """The disk's World Wide Identifier, such as naa.5002538e40f1a2b3."""
    uuid: Text | None = None
    """The disk's UUID, as shown by `talosctl get disks`."""
    path: Text | None = None
    """A stable link to the disk in /dev/disk/by-id or /dev/disk/by-path."""
    model: Text | None = None
    """The disk's model name. It narrows the selection but does not identify a disk."""
    type: Literal["hdd", "ssd", "nvme", "sd"] | None = None
    """The disk's type. It narrows the selection but does not identify a disk."""
    size: Text | None = None
    """A condition on the disk's size, such as ">= 500GB". It needs `ambiguous` and a contract up to v1.13."""
    match: Text | None = None
    """A CEL expression that selects the disk, in place of all other keys. It needs `ambiguous` and contract v1.14."""

    @field_validator("path")
    @classmethod
    def _validate_path(cls, path: str | None, info: ValidationInfo) -> str | None:
        is_accepted = path is None or (info.data.get("ambiguous") and path.startswith("/dev/"))
        return path if is_accepted else _parse_stable_path(str(path))

    @model_validator(mode="after")
    def _validate_unique(self) -> Self:
        if self.ambiguous:
            keys = self.model_dump(exclude_defaults=True).keys() - {"ambiguous"}
            if not keys or (len(keys) > 1 and keys & {"path", "match"}):
                reject("does not select a disk in one way", "set either path, or match, or other keys", hidden=True)
            return self
        if self.size or self.match:
            message = f"has {'size' if self.size else 'match'}, which many disks can share"
            reject(message, "remove it, and select the disk by busPath, serial or wwid", hidden=True)
        identifiers = {key: value for key in _IDENTIFYING if (value := getattr(self, key)) is not None}
        if not identifiers:
            reject("may match several disks, and Talos erases the one it picks", _SELECTOR_HINT, hidden=True)
        for key, value in identifiers.items():
            if re.search(r"[*?\[]", value):
                reject(
                    f"has a wildcard in {'busPath' if key == 'bus_path' else key}, which may match several disks",
                    "use the exact value",
                    hidden=True,
                )
        return self

    @property
    def identity(self) -> str:
        """The value of the first identifying key, or an empty string if there is none."""
        return next((str(value) for key in _IDENTIFYING if (value := getattr(self, key)) is not None), "")


def is_same_disk(one: Disk, other: Disk) -> bool:
    """Return whether two selectors certainly match the same disk."""
    return any(getattr(one, key) is not None and getattr(one, key) == getattr(other, key) for key in _IDENTIFYING)


def _parse_stable_path(path: str) -> str:
    if re.match(r"/dev/disk/by-(id|path)/.", path):
        return path
    if path.startswith("/dev/"):
        reject("may refer to a different disk after a reboot", _PATH_HINT)
    return reject("is not a disk path", _PATH_HINT)


def _from_path(raw: object) -> object:
    return {"path": _parse_stable_path(raw)} if isinstance(raw, str) else raw


class _PathOrSelector:
    """Makes the JSON schema accept a plain path in place of a selector."""

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {"anyOf": [{"type": "string", "minLength": 1}, handler(core)]}


DiskValue = Annotated[Disk, BeforeValidator(_from_path), _PathOrSelector()]
