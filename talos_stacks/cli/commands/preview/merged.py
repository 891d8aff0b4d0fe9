"""Merge the previews of several stacks, so that each change appears once."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from talos_stacks.cli.output.plan_text import describe_kind
from talos_stacks.core.console.hints import address_hints_to
from talos_stacks.machineconfig.impact_table import Impact
from talos_stacks.state.proxmox import VmMigration

Json = Mapping[str, Any]

TITLES = {
    "resources": "Platform resources",
    "vms": "VMs",
    "talos": "Talos, with a reboot",
    "kubernetes": "Kubernetes",
    "joining": "Nodes that join",
    "again": "Nodes that rejoin after being reset or recreated",
    "moving": "Nodes that change their address",
    "migrations": "VMs that migrate to another host",
    "configurations": "Machine configs",
    "manifests": "Manifests",
    "talosAccess": "Talos API access",
    "leaving": "Nodes that leave",
    "plan": "Outages",
    "held": "Held nodes",
    "edited": "Edited on the nodes",
    "silent": "Unreachable nodes",
    "other": "Other changes",
}
"""The heading for each kind of change. A kind is a key in the JSON of one stack's preview."""
APPLIES_MANIFESTS = "apply Talos's manifests, such as CoreDNS, and any of your own"


@dataclass
class SharedChange:
    """One change, and the stacks that get it."""

    kind: str
    change: str
    stacks: dict[str, list[str]] = field(default_factory=dict)
    """The nodes that get the change in each stack; none if it is not specific to nodes."""
    causes: list[str] = field(default_factory=list)
    """The files and lines that it comes from."""


def merge_changes(previews: Iterable[Json]) -> list[SharedChange]:
    """Return the distinct changes of the previews, by kind."""
    merged: dict[tuple[str, str], SharedChange] = {}
    for preview in previews:
        changes = list(_changes(preview))
        if preview["state"] == "pending" and not changes:
            changes = [("other", f"see `talos-stacks preview --stack {preview['stack']}`", {})]
        for kind, text, details in changes:
            shared = merged.setdefault((kind, text), SharedChange(kind, text))
            shared.stacks.setdefault(preview["stack"], []).extend(details.get("machines", ()))
            if (cause := details.get("cause")) and cause not in shared.causes:
                shared.causes.append(cause)
    return sorted(merged.values(), key=lambda shared: list(TITLES).index(shared.kind))


def merge_messages(previews: Sequence[Json], key: str) -> tuple[str, ...]:
    """Return the distinct errors, warnings or notes, each after its stacks."""
    stacks: dict[str, list[str]] = {}
    for preview in previews:
        for message in preview[key]:
            stacks.setdefault(message, []).append(preview["stack"])
    merged = []
    for message, names in stacks.items():
        stack = names[0] if len(names) == 1 else "NAME"
        merged.append(f"{', '.join(names)}: {address_hints_to(stack, message)}")
    return tuple(merged)


def _changes(preview: Json) -> Iterator[tuple[str, str, Json]]:
    """Yield the kind, text and details of each change. Equal changes have the same text in every stack."""
    for step in preview["resources"]:
        reasons = f" ({', '.join(step['because'])})" if step["because"] else ""
        yield "resources", f"{step['op']} {describe_kind(step['kind'])}{reasons}", {"machines": [step["name"]]}
    for vm in preview["vms"]:
        name = f"{vm['node']}, once it is no longer held" if vm["held"] else vm["node"]
        yield from (("vms", f"{name}: {line}", {}) for line in vm["description"])
    for kind in ("talos", "kubernetes"):
        yield from ((kind, f"{change['from']} -> {change['to']}", change) for change in preview[kind])
    for kind in ("joining", "again", "leaving"):
        yield from ((kind, node, {}) for node in preview[kind])
    for kind in ("configurations", "edited"):
        yield from ((kind, f"{change['change']}  ({_effect(change)})", change) for change in preview[kind])
    yield from _node_steps(preview)
    if preview["manifests"]:
        yield "manifests", APPLIES_MANIFESTS, {}
    for kind in ("talosAccess", "silent"):
        yield from ((kind, text, {}) for text in preview[kind])


def _node_steps(preview: Json) -> Iterator[tuple[str, str, Json]]:
    for node in preview["plan"]:
        for key, text in (("reboots", "rebooted"), ("erases", "erased")):
            if any(step[key] for step in node["steps"]):
                yield "plan", text, {"machines": [node["node"]]}
    for node in preview["moving"]:
        yield "moving", f"{node['node']} from {node['from']} to {node['to']}", {}
    for node in preview.get("migrations", ()):
        yield "migrations", f"{node['node']}: {VmMigration(node['from'], node['to'], node['live'])}", {}
    for node in preview["held"]:
        yield "held", f"{node['node']} misses {', '.join(node['misses']) or 'nothing'}", {}


def _effect(change: Json) -> str:
    return str(Impact[change["impact"].upper()].value)
