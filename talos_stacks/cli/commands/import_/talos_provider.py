"""Read the nodes, and what they run, from the Talos provider's resources in an OpenTofu or Terraform state."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from talos_stacks.cli.commands.import_.attributes import Attributes, address_of, first_ipv4, instances_of
from talos_stacks.cli.commands.import_.encrypted import documents_in
from talos_stacks.core.errors import CliError
from talos_stacks.core.trees import walk
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.migration.shapes import Required, Shape, list_of, record
from talos_stacks.migration.talos import Machine, SourcePatch, images_in
from talos_stacks.topology.images import SCHEMATIC_ID

_APPLY, _MACHINE = "talos_machine_configuration_apply", "talos_machine"
NODE_KINDS = (_MACHINE, _APPLY)
"""The resources that hold a node's config. If a node has both, the first one counts."""
_GENERATOR, _SCHEMATIC = "talos_machine_configuration", "talos_image_factory_schematic"
SHAPES: dict[str, Shape] = {
    _APPLY: record(machine_configuration=Required(str), config_patches=list_of(str)),
    _MACHINE: record(machine_configuration=str, image=str),
    _GENERATOR: record(config_patches=list_of(str)),
    _SCHEMATIC: record(schematic=str),
}
FROM_NODES = "read them from the nodes with `talos-stacks import cluster ADDRESS --talosconfig FILE`"
_DISK_IMAGE = re.compile(
    rf"https://(?P<host>[^/@]+)/image/(?P<id>{SCHEMATIC_ID})/(?P<tag>v[^/]+)/(?P<platform>[a-z-]+?)-(amd64|arm64)"
    r"(?P<secure>-secureboot)?\.(raw|qcow2|vmdk|ova|vhd)[.a-z]*"
)
"""An Image Factory disk image. Talos is already installed in it, unlike in an ISO."""


def machines_in(resources: Sequence[Attributes]) -> list[Machine]:
    """Return the nodes. Raises CliError."""
    schematics = (documents_in(values.get("schematic", "")) for values in instances_of(_SCHEMATIC, resources))
    images, booted = tuple(images_in(list(schematics))), _installer_of_disk_image(resources)
    texts = (text for one in instances_of(_GENERATOR, resources) for text in one.get("config_patches", ()))
    patches = tuple(SourcePatch("", text) for text in dict.fromkeys(texts))
    machines: list[Machine] = []
    for kind in NODE_KINDS:
        known = {machine.address for machine in machines}
        machines += [machine for machine in _machines_of(kind, resources) if machine.address not in known]
    return [
        replace(
            machine,
            images=images,
            patches=(*patches, *machine.patches),
            running_installer=booted
            if machine.has_default_installer or not machine.image
            else machine.running_installer,
        )
        for machine in machines
    ]


def _machines_of(kind: str, resources: Sequence[Attributes]) -> Iterator[Machine]:
    for resource in (resource for resource in resources if resource["type"] == kind):
        for instance in (instance for instance in resource["instances"] if not instance.get("deposed")):
            source, attributes = address_of(resource, instance), instance["attributes"]
            if not attributes.get("machine_configuration"):
                raise CliError(f"{source}: the state lacks the configs, because they are write-only; {FROM_NODES}")
            try:
                configuration = parse_configuration(attributes["machine_configuration"])
            except ConfigError as error:
                raise CliError(f"{source}: {error}") from None
            yield Machine(
                source,
                configuration,
                said_address=first_ipv4(attributes.get("node")),
                label=_label(resource, instance),
                running_installer=attributes.get("image") or "",
                patches=tuple(SourcePatch("", text) for text in attributes.get("config_patches") or ()),
            )


def _label(resource: Attributes, instance: Attributes) -> str:
    """Return the name for a node without a hostname: its key in ``for_each``, or else one made of its address."""
    key = str(instance.get("index_key", ""))
    modules = re.findall(r"(?:^|\.)module\.([^.\[]+)|\[([^\]]+)\]", str(resource.get("module", "")))
    parts = [key] if key[:1].isalpha() else [*map("".join, modules), resource["name"], key]
    return "-".join(re.findall(r"[a-z0-9]+", " ".join(parts).lower()))


def _installer_of_disk_image(resources: Sequence[Attributes]) -> str:
    """Return the installer with the contents of the disk image that the state uploads, if there is exactly one."""
    managed = [resource["instances"] for resource in resources if resource.get("mode") != "data"]
    urls = (_DISK_IMAGE.fullmatch(value) for _, value in walk(managed) if isinstance(value, str))
    installers = {url.expand(r"\g<host>/\g<platform>-installer\g<secure>/\g<id>:\g<tag>") for url in urls if url}
    return installers.pop() if len(installers) == 1 else ""
