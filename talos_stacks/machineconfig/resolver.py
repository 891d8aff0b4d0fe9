"""Move the stack file's nameservers into a ResolverConfig if a patch sets the search domains in one.

Only that document can clear the search domains, and Talos rejects it beside machine.network.nameservers, which is where
the nameservers are up to contract v1.13. A built-in patch cannot choose, because the result depends on the user's.
"""

import json
from dataclasses import replace

from talos_stacks.findings import Path
from talos_stacks.machineconfig.built_in import is_built_in_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.version_changes.conditions import NAMESERVERS
from talos_stacks.machinery.releases.talos_features import has_resolver_document
from talos_stacks.topology import Node, Topology

_KIND = "ResolverConfig"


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
