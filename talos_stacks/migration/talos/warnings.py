"""Warn about what an imported stack keeps although a new one would do it better."""

from collections.abc import Iterator, Sequence

from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machineconfig import NodeFacts
from talos_stacks.migration.talos.machine import Machine
from talos_stacks.topology import Topology
from talos_stacks.versions import ImageRef


def import_warnings(topology: Topology, machines: Sequence[Machine]) -> Iterator[Finding]:
    """Yield the stack file's own warnings, and those that need the imported machines."""
    yield from topology.warnings
    for name, image in topology.images.items():
        if image.schematic_id:
            hint = f"upgrades keep it; to edit it, copy it from {topology.image_factory}/schematics/ID into the image"
            yield Finding.at(("images", name, "schematicId"), NOTHING, "stands for contents that are not listed", hint)
    for machine in machines:
        node = topology.node(machine.name)
        path, disk = topology.place_of(node), node.selected_disk
        if disk and disk.ambiguous and machine.disk:
            selector = ", ".join(f"{key}: {value}" for key, value in machine.disk.items())
            hint = "set it after the first update, which must not change the config"
            yield Finding.at((*path, "installDisk"), NOTHING, f"is {{ {selector} }} on the running {node.name}", hint)
        if (
            ImageRef.parse(machine.installer).repository
            != ImageRef.parse(NodeFacts(topology, node).installer).repository
        ):
            message = f"describes what {node.name} runs, which is not the installer in its config"
            hint = "verify secureBoot with `talosctl get securitystate` before you upgrade"
            yield Finding.at(("images", node.image), NOTHING, message, hint)
