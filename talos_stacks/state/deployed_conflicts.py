"""Find the conflicts between files that a cluster already runs with. The state has only their result."""

from collections.abc import Iterator
from itertools import takewhile
from typing import Any

from talos_stacks.clients.talos.machine_config import declared
from talos_stacks.findings import Finding, Location, Path
from talos_stacks.machineconfig import Plan
from talos_stacks.machineconfig.checks.conflicts import (
    OBJECT_CONFLICT,
    PATCH_CONFLICT,
    conflicting_objects,
    object_conflict_message,
)
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get
from talos_stacks.state.deployed import DeployedState


def deployed_conflicts(plan: Plan, state: DeployedState) -> Iterator[Finding]:
    """Yield the conflicts of patches whose winning value is deployed, and those in the deployed inline manifests."""
    deployed = {name: node for name, node in state.nodes.items() if node.text}
    for finding in plan.warned:
        names = deployed.keys() & finding.location.nodes if finding.check == PATCH_CONFLICT else ()
        if names and all(_keeps_value(plan, name, deployed[name].configuration, finding) for name in names):
            yield finding
    for node in deployed.values():
        manifests = declared(node.text).manifests if node.is_controlplane else {}
        for title, _, _ in conflicting_objects(manifests.values()):
            yield Finding(Location(), object_conflict_message(title), "", check=OBJECT_CONFLICT, blocks_if_new=True)


def _keeps_value(plan: Plan, name: str, deployed: Configuration, finding: Finding) -> bool:
    """Return whether an update leaves the key of a finding as it is on a node."""
    final = plan.final_config(plan.topology.node(name))
    if final is None:
        return False
    old, new = _values_at(deployed, finding), _values_at(final.configuration, finding)
    return old.keys() == new.keys() and all(new[path] == old[path] or has_placeholder(str(new[path])) for path in new)


def _values_at(config: Configuration, finding: Finding) -> dict[Path, Any]:
    """Return the values at a finding's key. An entry has another index in a patch, so its whole list counts."""
    kind, _, name = finding.location.document.partition("/")
    keys = [str(key) for key in takewhile(lambda key: isinstance(key, str), finding.location.path)]
    documents = [own.values for own in config.of_kind(kind) if own.values.get("name", "") == name]
    return dict(leaves([get(values, *keys) for values in documents]))
