"""Functions and constants of earlier releases that nothing uses. ``names`` forwards to them; nothing imports them."""

import ast
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

from talos_stacks.cli.commands.import_.rendered import machines_of_hosts, nodes_in, parse_yaml_map
from talos_stacks.cli.project.foundations import foundation_findings
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.cli.project.texts import read_text_file
from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.deprecated.members import warn
from talos_stacks.findings import Finding
from talos_stacks.machineconfig.manifests import build_manifest_patches
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery.cel.lexer import CelError, tokenize
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.generate import GenerateArgs, unpatched_documents_shared
from talos_stacks.migration.talos import Machine, NodeSpec, images_in
from talos_stacks.migration.talos.images import _image, derive_images
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.pulumi_cli.lock_holders import LockHolder, holders_in_error
from talos_stacks.releases.versions import Contract
from talos_stacks.topology import Disk, Topology
from talos_stacks.topology.topology import DEFAULT_IMAGE

HOSTNAME_DOCUMENT = Contract(1, 12)
DOCUMENTS = Contract(1, 14)
LATER = {("link", "vrf_master"): (1, 13, 0), ("link", "veth"): (1, 14, 0), ("disk", "firmware_version"): (1, 14, 0)}


def machines_from_config(
    texts: Mapping[str, str], config: Mapping[str, Any], name_key: str, address_key: str, declared: Iterable[NodeSpec]
) -> list[Machine]:
    """Return ``machines_of_hosts`` for a tool's ``config``, whose nodes have ``name_key`` and ``address_key``."""
    hosts = {str(node.get(name_key)): str(node.get(address_key) or "") for node in nodes_in(config)}
    return machines_of_hosts(texts, hosts, tuple(images_in(config)), tuple(declared))


def parse_expression(expression: str) -> ast.expr | None:
    """Parse a CEL expression as Python. Return None if it cannot be parsed."""
    python = {"&&": "and", "||": "or", "!": "~", "true": "True", "false": "False"}
    try:
        words = [python.get(text, text.rstrip("uU") if kind == "uint" else text) for kind, text in tokenize(expression)]
        return ast.parse(" ".join(words), mode="eval").body
    except (CelError, SyntaxError, ValueError, RecursionError, MemoryError):
        return None


def is_transient(error: KubernetesError) -> bool:
    """Return whether the server responded, and a retry may succeed."""
    return error.status is not None and error.is_transient


def read_yaml_map(path: Path) -> dict[str, Any]:
    """Return the map in a YAML file. Raises CliError."""
    return parse_yaml_map(read_text_file(path), path)


def render_stack(topology: Topology, root: Path) -> tuple[dict[str, tuple[Patch, ...]], tuple[Finding, ...]]:
    """Return the patches and manifests of each node that renders, and the rendering errors."""
    plan, findings = unchecked_plan(topology, root)
    return dict(plan.patches), findings


def foundation_errors(file: StackFile) -> tuple[Finding, ...]:
    """Return the errors of a stack file's foundation. Deprecated."""
    warn("foundation_errors", "foundation_findings")
    return foundation_findings(file)[0]


def manifest_patches(topology: Topology, sources: Sources) -> tuple[tuple[Patch, ...], tuple[Finding, ...]]:
    """Return the inline manifest patches, Secrets included, and their errors. Deprecated."""
    warn("manifest_patches", "build_manifest_patches")
    patches = build_manifest_patches(topology, sources, inline_secrets=True)
    return tuple(patches.inline), tuple(patches.errors)


def parse_lock_holders(text: str) -> list[LockHolder]:
    """Return the lock holders that Pulumi's error message names. Deprecated."""
    warn("parse_lock_holders", "lock_holders.holders_in_error")
    return [holder for holder in holders_in_error(text) if holder.host]


def unpatched_documents(args: GenerateArgs) -> list[Document]:
    """Return a copy of the unpatched documents, which the caller may modify."""
    return [document.copy() for document in unpatched_documents_shared(args)]


def images_of(machines: Sequence[Machine]) -> dict[str, Any]:
    """Return the keys ``images`` and ``imageFactory`` for bare-metal nodes."""
    talos = min((machine.talos for machine in machines if machine.talos), default=None)
    return derive_images(machines, talos, "metal", KnownSecrets({})).settings


def image_of(machine: Machine, images: Mapping[str, Any]) -> dict[str, str]:
    """Return a node's ``image`` key among the ``images`` of ``images_of``, or an empty mapping for the default."""
    hosts = (machine.installer.partition("/")[0], "")  # its own host need not be the stack's Image Factory
    own = [_image(machine, host, "metal", KnownSecrets({})) for host in hosts]
    candidates = (*({"talos": str(machine.talos), **image} for image in own), *own)
    name = next((name for one in candidates for name, image in images.items() if image == one), DEFAULT_IMAGE)
    return {} if name == DEFAULT_IMAGE else {"image": name}


def current_installer_name(installer: str) -> str:
    """Convert a legacy Image Factory installer name to the current, per-platform one."""
    return installer.replace("/installer/", "/metal-installer/")


def disk_of(machine: Machine) -> dict[str, Any]:
    """Return a selector that uniquely identifies the system disk, or an empty mapping if none is known."""
    install = machine.configuration.find("machine", "install") or {}
    for selector in filter(None, (install.get("diskSelector"), {"path": install.get("disk")}, machine.disk)):
        with suppress(ValueError):
            Disk.model_validate(dict(selector))
            return dict(selector)
    return {}


def defer_dataclass_methods() -> None:
    """Do nothing. This function only made imports faster, by changing the standard library."""
