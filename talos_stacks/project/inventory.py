"""Read the hardware that `discover` has recorded for a stack. It identifies new machines, and the lab simulates it."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from talos_stacks.core import limits

type Record = Mapping[str, Any]
"""One machine, as `discover --output json` prints it."""
DISK_FIELDS: Mapping[str, type] = {
    **dict.fromkeys(("device", "model", "serial", "wwid", "uuid", "busPath", "transport", "modalias"), str),
    **dict.fromkeys(("rotational", "readonly", "cdrom"), bool),
    "size": int,
    "symlinks": list,
}
LINK_FIELDS: Mapping[str, type] = {
    **dict.fromkeys(("name", "kind", "mac", "busPath", "driver", "pciId"), str),
    **dict.fromkeys(("altNames", "addresses"), list),
}
_FIELDS: Mapping[str, type] = {"address": str, "disks": list, "links": list}
_OPTIONAL_TEXTS = ("node", "uuid", "serial")


class InventoryError(Exception):
    """A stack's inventory exists, but cannot be used."""


def file_name(stack: str) -> str:
    return f"hardware/{stack}.json"


def read_records(project: Path, stack: str, nodes: Mapping[str, str]) -> dict[str, Record]:
    """Return the recorded machines by node name. ``nodes`` has the name at each address. Raises InventoryError.

    A record follows its node to a new address. It belongs to the node at its address if it names no node of the stack,
    as after a rename, or in a file from release 0.11.0.
    """
    records, names = _read(project, stack), set(nodes.values())
    by_address = {nodes[it["address"]]: it for it in records if it["address"] in nodes and it.get("node") not in names}
    return by_address | {it["node"]: it for it in records if it.get("node") in names}


def _read(project: Path, stack: str) -> Sequence[Record]:
    path = project / file_name(stack)
    try:
        if not (path.is_symlink() or path.exists()):
            return []
        if not path.is_file():
            raise ValueError("it is not a regular file")
        content = limits.parse_nested(json.loads, limits.read_text(path, limits.DATA_BYTES))
        _validate(content, {"machines": list}, "the file")
        machines: list[Record] = content["machines"]
        for index, machine in enumerate(machines):
            _validate_machine(machine, f"machines[{index}]")
    except (ValueError, OSError) as error:
        problem = error.strerror if isinstance(error, OSError) else error
        fix = f"restore it, or delete it and run `talos-stacks discover --write --stack {stack}`"
        raise InventoryError(f"{file_name(stack)} is invalid: {problem}; {fix}") from None
    return machines


def _validate_machine(machine: Record, location: str) -> None:
    _validate(machine, _FIELDS, location)
    _validate(machine, {key: str for key in _OPTIONAL_TEXTS if machine.get(key) is not None}, location)
    for key, fields in (("disks", DISK_FIELDS), ("links", LINK_FIELDS)):
        for position, device in enumerate(machine[key]):
            _validate(device, fields, f"{location}.{key}[{position}]")


def _validate(value: object, fields: Mapping[str, type], location: str) -> None:
    for key, kind in fields.items():
        if not isinstance(value, dict) or not isinstance(value.get(key), kind):
            raise ValueError(f"{location} needs {key} of type {kind.__name__}")
        holds_strings = kind is list and fields in (DISK_FIELDS, LINK_FIELDS)
        if holds_strings and not all(isinstance(item, str) for item in value[key]):
            raise ValueError(f"{location}.{key} must be a list of strings")
