"""The hardware that `discover` has read, which a project keeps for each stack so that the lab can simulate it."""

import json
from collections.abc import Iterable, Mapping
from typing import Any, TypeAlias

from talos_stacks.cli.errors import CliError
from talos_stacks.cli.project.stack import StackRef
from talos_stacks.cli.project.texts import read_text_file
from talos_stacks.cli.project.write_files import write_all
from talos_stacks.utilities import limits

Record: TypeAlias = Mapping[str, Any]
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


def file_name(stack: str) -> str:
    """Return the path of a stack's inventory in the project."""
    return f"hardware/{stack}.json"


def read_inventory(stack: StackRef) -> dict[str, Record]:
    """Return the known machines by address. Raises CliError if the file is invalid."""
    name = file_name(stack.name)
    if not (stack.folder / name).exists():
        return {}
    try:
        if not (stack.folder / name).is_file():
            raise ValueError("it is not a regular file")
        machines = limits.parse_nested(json.loads, read_text_file(stack.folder / name))
        _validate(machines, {"machines": list}, "the file")
        for index, machine in enumerate(machines["machines"]):
            _validate(machine, _FIELDS, f"machines[{index}]")
            for key, fields in (("disks", DISK_FIELDS), ("links", LINK_FIELDS)):
                for position, device in enumerate(machine[key]):
                    _validate(device, fields, f"machines[{index}].{key}[{position}]")
    except (ValueError, OSError) as error:
        problem = error.strerror if isinstance(error, OSError) else error
        fix = f"restore it, or delete it and run `talos-stacks discover --write --stack {stack.name}`"
        raise CliError(f"{name} is invalid: {problem}; {fix}") from None
    return {machine["address"]: machine for machine in machines["machines"]}


def write_inventory(stack: StackRef, machines: Iterable[Record]) -> None:
    """Replace a stack's inventory."""
    text = json.dumps({"machines": [*machines]}, indent=2)
    write_all({file_name(stack.name): f"{text}\n"}, stack.folder, force=True)


def _validate(value: object, fields: Mapping[str, type], location: str) -> None:
    for key, kind in fields.items():
        if not isinstance(value, dict) or not isinstance(value.get(key), kind):
            raise ValueError(f"{location} needs {key} of type {kind.__name__}")
        if (
            kind is list
            and fields in (DISK_FIELDS, LINK_FIELDS)
            and not all(isinstance(item, str) for item in value[key])
        ):
            raise ValueError(f"{location}.{key} must be a list of strings")
