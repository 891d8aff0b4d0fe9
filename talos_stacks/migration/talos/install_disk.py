"""Derive a node's ``installDisk`` from its machine config."""

import re
from collections.abc import Iterator
from typing import Any

from pydantic.alias_generators import to_camel

from talos_stacks.migration.talos.machine import Machine
from talos_stacks.migration.yaml_writer import Blank
from talos_stacks.topology import Disk

UNKNOWN_DISK = Blank(
    "the serial, wwid or busPath of the Talos system disk, from `talosctl get disks`",
    {"path": "/dev/disk/by-id/fill-in"},
)
"""The blank for a config without an install disk."""
_COMPARISON = re.compile(r'disk\.(serial|wwid|uuid|bus_path|dev_path|model) == "([^"\\*]+)"')
"""A comparison with a value that has no asterisk, which would be a wildcard in the stack file."""
_SYMLINK = re.compile(r'"([^"\\]+)" in disk\.symlinks')


def install_disk_of(machine: Machine) -> dict[str, Any] | Blank:
    """Return the config's own selector, even an ambiguous one, because any other would change the config."""
    for selector in filter(None, _selectors(machine)):
        for disk in (selector, {**selector, "ambiguous": True}):
            try:
                Disk.model_validate(disk)
            except ValueError:
                continue
            return disk
    return UNKNOWN_DISK


def _selectors(machine: Machine) -> Iterator[dict[str, Any]]:
    """Yield the descriptions of the disk, the one that takes precedence first."""
    for document in machine.configuration.of_kind("UnattendedInstallConfig"):
        expression = document.values.get("provisioning", {}).get("diskSelector", {}).get("match", "")
        if match := _COMPARISON.fullmatch(expression):
            yield {"path": match[2], "ambiguous": True} if match[1] == "dev_path" else {to_camel(match[1]): match[2]}
        elif match := _SYMLINK.fullmatch(expression):
            yield {"path": match[1]}
        if expression:
            yield {"match": expression}
    install = machine.configuration.v1alpha1.get("machine", {}).get("install") or {}
    if selector := install.get("diskSelector"):
        yield dict(selector)
    elif path := install.get("disk"):
        yield {"path": path}
    yield dict(machine.disk)
