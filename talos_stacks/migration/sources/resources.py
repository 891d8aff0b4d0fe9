"""Read the nodes, and what they run, from the Talos provider's resources in an OpenTofu or Pulumi state."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from ipaddress import IPv4Address
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.core.trees import children, walk
from talos_stacks.findings import format_path
from talos_stacks.machinery import ConfigError, parse_configuration
from talos_stacks.migration.shapes import Required, Shape, list_of, record
from talos_stacks.migration.sources import openstack, proxmox, scaleway
from talos_stacks.migration.sources.attributes import Attributes, address_of, first_ipv4, instances_of
from talos_stacks.migration.sources.secrets import Secret, documents_in, protected_values
from talos_stacks.migration.talos import Machine, SourcePatch, images_in
from talos_stacks.state import StateResource, is_secret, reveal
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
    # An endpoint forwards requests to other nodes, so it is a node's own only if every node has a different one.
    endpoints = [_endpoint(values) for values in instances_of(kind, resources)]
    has_own_endpoints = None not in endpoints and len(set(endpoints)) == len(endpoints)
    for resource in (resource for resource in resources if resource["type"] == kind):
        for instance in (instance for instance in resource["instances"] if not instance.get("deposed")):
            source, attributes = address_of(resource, instance), instance["attributes"]
            if not attributes.get("machine_configuration"):
                raise CliError(f"{source}: the state lacks the configs, because they are write-only; {FROM_NODES}")
            try:
                configuration = parse_configuration(attributes["machine_configuration"])
            except ConfigError as error:
                raise CliError(f"{source}: {error}") from None
            machine = Machine(
                source,
                configuration,
                said_address=first_ipv4(attributes.get("node")),
                label=_label(resource, instance),
                running_installer=attributes.get("image") or "",
                patches=tuple(SourcePatch("", text) for text in attributes.get("config_patches") or ()),
            )
            if has_own_endpoints and not machine.address and str(_endpoint(attributes)) not in configuration.vips:
                machine = replace(machine, said_address=_endpoint(attributes))
            yield machine


def _endpoint(attributes: Attributes) -> IPv4Address | None:
    """Return the address that the provider connects to, unless a forwarded port shows that it is a gateway's."""
    return first_ipv4(str(attributes.get("endpoint") or attributes.get("node")).removesuffix(f":{TALOS_API_PORT}"))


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


TOKENS = {
    _APPLY: tokens.CONFIGURATION_APPLY,
    _SCHEMATIC: tokens.SCHEMATIC,
    openstack.KIND: tokens.OPENSTACK_SERVER,
    "openstack_compute_volume_attach_v2": "openstack:compute/volumeAttach:VolumeAttach",
    "openstack_networking_port_v2": "openstack:networking/port:Port",
    "openstack_networking_subnet_v2": "openstack:networking/subnet:Subnet",
    proxmox.KIND: tokens.PROXMOX_VM,
    scaleway.KIND: tokens.SCALEWAY_SERVER,
    "scaleway_instance_private_nic": "scaleway:instance/privateNic:PrivateNic",
    "scaleway_ipam_ip": "scaleway:ipam/ip:Ip",
    "scaleway_vpc_private_network": tokens.SCALEWAY_PRIVATE_NETWORK,
    "scaleway_vpc_public_gateway_ip": "scaleway:network/publicGatewayIp:PublicGatewayIp",
}
"""The current type token of each Terraform resource type that the import reads."""
_KINDS = {
    **{token: kind for kind, token in TOKENS.items()},
    # Before version 8, the Proxmox VE provider had these tokens.
    "proxmoxve:VM/virtualMachine:VirtualMachine": proxmox.KIND,
    "proxmoxve:vm/virtualMachine:VirtualMachine": proxmox.KIND,
}
_PLURALS = (
    *("block_devices", "boot_orders", "disks", "fixed_ips", "hostpcis", "ip_configs", "network_devices", "networks"),
    *("numas", "private_networks", "rngs", "serial_devices", "usbs"),
)
"""The lists that the import reads and whose name is singular in Terraform. Pulumi's bridge adds the "s"."""


def kind_of(token: str) -> str:
    """Return the Terraform resource type for a type token, or the token itself if the type is not known.

    A token in the module ``index`` spells out its type. Older Scaleway providers have such tokens, and so does every
    provider from `pulumi package add terraform-provider`.
    """
    if token in _KINDS:
        return _KINDS[token]
    match = re.fullmatch(r"(\w+):index/(\w+):\w+", token)
    return f"{match[1]}_{_snake_case(match[2])}" if match else token


def convert(resource: StateResource) -> dict[str, Any]:
    """Return a resource as a Terraform state has it. A secret patch is left out, so that it lends no comment."""
    outputs = reveal(resource.outputs)
    if secret_patches := _secret_patches(resource):
        outputs["configPatches"] = [
            text for _, text in children(outputs.get("configPatches")) if text not in secret_patches
        ]
    return {
        "mode": "data" if resource.is_external else "managed",
        "type": kind_of(resource.type),
        "name": resource.name,
        "pulumi_address": resource.urn,
        "instances": [{"attributes": {"id": resource.id, **_attributes(outputs)}}],
    }


def secrets_of(resource: StateResource) -> Iterator[Secret]:
    """Yield the secrets of a resource that the program may have put into a machine config.

    Pulumi does not record which part of a patch made it secret, so all of its values count. A text of several lines,
    such as a kubeconfig or user data, does not count, because it shares ordinary lines with the machine configs.
    """
    for patch in _secret_patches(resource):
        yield from ((f"{resource.name}:{name}", value) for name, value in protected_values(documents_in(patch)))
    for values in (resource.inputs, resource.outputs):
        addresses = [("node",)] if first_ipv4(reveal(values.get("node"))) else [("node",), ("endpoint",)]
        for path, value in walk(values):
            text = reveal(value) if is_secret(value) else None
            is_line = isinstance(text, str) and "\n" not in text.strip()
            # The other secrets of the Talos provider are the machine secrets, which every import encrypts.
            if is_line and (resource.package != "talos" or path in addresses):
                yield f"{resource.name}:{format_path(path)}", str(text)


def _secret_patches(resource: StateResource) -> list[str]:
    """Return the patches that are secret themselves, or that are in a secret list."""
    lists = (resource.inputs.get("configPatches"), resource.outputs.get("configPatches"))
    secrets = [reveal(value) for _, value in walk(list(lists)) if is_secret(value)]
    return [text for _, text in walk(secrets) if isinstance(text, str)]


def _attributes(properties: dict[str, Any]) -> dict[str, Any]:
    """Undo the bridge's renaming, and put each object back into a list, as a block that can occur only once.

    That is wrong for a map with keys of the user's choice, such as ``metadata``, but the import reads none.
    """
    attributes = {}
    for key, value in properties.items():
        if key.startswith("__"):  # the bridge's own data
            continue
        name = _snake_case(key)
        if name in _PLURALS:
            name = name.removesuffix("s")
        if isinstance(value, dict):
            attributes[name] = [_attributes(value)]
        elif isinstance(value, list):
            attributes[name] = [_attributes(item) if isinstance(item, dict) else item for item in value]
        else:
            attributes[name] = value
    return attributes


def _snake_case(name: str) -> str:
    return re.sub("(?<=.)(?=[A-Z])", "_", name).lower()
