"""Check that an empty list of search domains reaches the node."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, format_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.version_changes.conditions import SEARCH_DOMAINS
from talos_stacks.machineconfig.version_changes.table import NO_SEARCH_DOMAINS
from talos_stacks.machinery.releases.talos_features import applies_dhcp_search_domains, keeps_empty_search_domains
from talos_stacks.machinery.yaml.load import SequenceNode


def check_empty_search_domains(node_patches: NodePatches) -> Iterator[Finding]:
    """Warn about an empty list of search domains that Talos drops, so that it does not clear those from DHCP."""
    talos = node_patches.topology.talos_of(node_patches.node)
    release = keeps_empty_search_domains.release
    for part, entry in node_patches.fields(*SEARCH_DOMAINS):
        if not isinstance(entry.node, SequenceNode) or entry.items:
            continue
        if part.document.is_main:
            hint = f"to clear the search domains from DHCP, use `{NO_SEARCH_DOMAINS}`, which works from Talos {release}"
            if "resolver-document" in node_patches.topology.versions.without_defaults:
                hint += ", and remove resolver-document from versions.withoutDefaults"
            message = f"{format_path(SEARCH_DOMAINS)}: an empty list has no effect, because Talos drops it"
            yield node_patches.finding(part, entry, message, hint)
        elif applies_dhcp_search_domains(talos) and not keeps_empty_search_domains(talos):
            message = f"{format_path(entry.path)}: an empty list has no effect, because Talos {talos} drops it"
            yield node_patches.finding(part, entry, message, f"use Talos {release} or newer")
