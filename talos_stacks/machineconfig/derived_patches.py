"""The patches that follow from a node's other patches: its kernel arguments, nameservers, lease and VIP token.

Without ``grubUseUKICmdline``, the default before contract v1.12, the installer builds GRUB's command line from
machine.install and ignores the image's (Talos v1.13.9, bootloader/grub/install.go). Setting that key instead would drop
what the installer carries over from the running kernel, such as net.ifnames=0, and so could rename the node's links.

Only a ResolverConfig can clear the search domains, and Talos rejects it beside machine.network.nameservers, which is
where the nameservers are up to contract v1.13.

None of them can be a built-in patch, because the result depends on the user's patches.
"""

import json
from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Path
from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.machineconfig.checks.machine import KERNEL_ARGUMENTS, USE_UKI_CMDLINE
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.link_settings import STOPS_DEFAULT_DHCP
from talos_stacks.machineconfig.model import PATCH, Patch
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machineconfig.templates.filters import flow
from talos_stacks.machineconfig.version_changes.conditions import NAMESERVERS
from talos_stacks.machinery.releases.talos_features import has_resolver_document, uses_uki_cmdline
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.topology import Node, Topology

ARGUMENTS_SOURCE = "generated/kernel-arguments.yaml"
_KIND = "ResolverConfig"
_TOKEN = "apiToken"  # noqa: S105 - the name of a key


def grub_arguments(topology: Topology, node: Node) -> tuple[str, ...]:
    """Return the arguments of the node's image that GRUB may need. Secure Boot never uses GRUB."""
    image = topology.image_of(node)
    is_exempt = image.secure_boot or "install-document" in topology.versions.documents or not topology.installs(node)
    return () if is_exempt else image.extra_kernel_args


def with_kernel_arguments(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Put a patch with the arguments that the node's patches lack before them."""
    missing = _missing_arguments(NodePatches(topology, node, patches))
    text = f"machine:\n  install:\n    extraKernelArgs: {json.dumps(missing, ensure_ascii=False)}\n"
    return (Patch(ARGUMENTS_SOURCE, text, is_built_in=True), *patches) if missing else patches


def _missing_arguments(patches: NodePatches) -> list[str]:
    arguments = grub_arguments(patches.topology, patches.node)
    lists = [entry for _, entry in patches.fields(*KERNEL_ARGUMENTS)]
    if any(entry.get(PATCH) is not None for entry in lists):
        return [*arguments]  # an import deletes them to keep the node's config, which fails unless they exist
    default = uses_uki_cmdline(patches.topology.versions.contract)
    *_, uses_image = default, *(bool(parse_boolean(entry.text)) for _, entry in patches.fields(*USE_UKI_CMDLINE))
    own = {item.text for entry in lists for item in entry.items}
    return [] if uses_image else [argument for argument in arguments if argument not in own]


def with_platform_network(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Add what the link that a Talos platform configures needs beside the node's other patches."""
    facts, parsed = NodeFacts(topology, node), NodePatches(topology, node, patches)
    return (*_lease(facts, parsed), *patches, *_vip_token(facts, parsed))


def _lease(facts: NodeFacts, patches: NodePatches) -> Iterator[Patch]:
    """Keep DHCP on the node's link if another document turns Talos's default DHCP off."""
    if facts.link and not facts.configures_link and any(patches.of_kind(*STOPS_DEFAULT_DHCP)):
        documents = (_document(kind, name=facts.link.name) for kind in ("LinkConfig", "DHCPv4Config"))
        yield Patch("generated/lease.yaml", "---\n".join(documents), is_built_in=True)


def _vip_token(facts: NodeFacts, patches: NodePatches) -> Iterator[Patch]:
    """Give the VIPs the stack's token for the cloud's API, unless a patch has its own."""
    kind = facts.topology.platform.traits.vip
    if not (facts.link and facts.vips and kind and kind.secret):
        return
    if any(entry.path[-1:] == (_TOKEN,) for part in patches.parts for entry in part.document.entries):
        return
    token = {_TOKEN: placeholder(kind.secret)}
    documents = [_document(kind.document, name=str(vip), link=facts.link.name, **token) for vip in facts.vip_documents]
    if not facts.has_link_documents:
        interface = {"interface": facts.link.name, "vip": {"ip": facts.vip, kind.field: token}}
        documents.append(f"machine:\n  network:\n    interfaces: {flow([interface])}\n")
    yield Patch("generated/vip-token.yaml", "---\n".join(documents), frozenset({kind.secret}), is_built_in=True)


def _document(kind: str, **values: str) -> str:
    return f"apiVersion: v1alpha1\nkind: {kind}\n" + "".join(f"{key}: {flow(value)}\n" for key, value in values.items())


def with_resolver_document(topology: Topology, node: Node, patches: tuple[Patch, ...]) -> tuple[Patch, ...]:
    """Rewrite the built-in patch for the nameservers as a document, if it alone keeps Talos from accepting one."""
    parsed = NodePatches(topology, node, patches)
    sets_search_domains = any(part.document.root.get("searchDomains") for part in parsed.of_kind(_KIND))
    lists = list(parsed.fields(*NAMESERVERS))
    if not (sets_search_domains and has_resolver_document(topology.talos_of(node)) and len(lists) == 1):
        return patches
    part, entry = lists[0]
    if not (part.document.is_main and is_built_in_path(part.patch.source)):
        return patches
    for other in parsed.parts:  # A project's copy of the built-in patch may have been extended.
        if other.patch == part.patch and any(not _leads_to_nameservers(it.path) for it in other.document.entries):
            return patches
    servers = [{"address": item.text} for item in entry.items]
    text = f"apiVersion: v1alpha1\nkind: {_KIND}\nnameservers: {json.dumps(servers)}\n"
    return tuple(replace(patch, text=text, lines=()) if patch == part.patch else patch for patch in patches)


def _leads_to_nameservers(path: Path) -> bool:
    return path[: len(NAMESERVERS)] == NAMESERVERS[: len(path)]
