"""Waive the findings that an imported cluster already runs with."""

from collections.abc import Iterator, Sequence
from typing import Any

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.firewall import SECURITY_GROUPS
from talos_stacks.machineconfig.checks.waivers import REMOVED_BY_IMPORT, waiver_path
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.machine import Machine

_UNWAIVABLE = frozenset(
    (
        *("", "yaml", "key-twice", "mapping", "json-patch", "kind-and-version", "unknown-kind", "unknown-key"),
        *("patch-word", "wrong-type", "cannot-be-merged", "talos-refuses", "missing-secret"),
    )
)
"""Checks that cannot be waived, because no node could run with a config that fails them."""
_PER_NODE_CHECKS = ("missing-extension", "tpm-key", SECURITY_GROUPS)
"""Checks whose waivers name the node, because another node may get another image, or a new public address."""
_REASON = "the cluster was configured this way before the import"


def can_waive(finding: Finding, machines: Sequence[Machine]) -> bool:
    """Return whether a running cluster can have a finding."""
    if finding.check in _UNWAIVABLE:
        return False
    on_control_plane = any(machine.is_control_plane for machine in machines if machine.name in finding.location.nodes)
    if finding.location.path[:1] == ("cluster",) and not on_control_plane:  # a worker runs none of those components
        return True
    return not finding.is_fatal


def waivers_for(finding: Finding, machines: Sequence[Machine], known: KnownSecrets) -> Iterator[dict[str, Any]]:
    """Yield the waivers that accept one finding. They name no node if a shared patch causes it on a whole role."""
    nodes = finding.location.nodes
    roles = {machine.is_control_plane for machine in machines if machine.name in nodes}
    is_whole_role = all(machine.name in nodes for machine in machines if machine.is_control_plane in roles)
    is_shared = is_whole_role and not finding.location.file.startswith("patches/node/")
    scopes = (
        [{}] if not nodes or (is_shared and finding.check not in _PER_NODE_CHECKS) else [{"node": n} for n in nodes]
    )
    value = {} if known.names_in(finding.value) else {"value": finding.value}
    for scope in scopes:
        yield {"check": finding.check, **scope, "path": waiver_path(finding), **value, "reason": _REASON}


def waiver_for_difference(finding: Finding) -> dict[str, Any]:
    """Return the waiver for a node that lacks the patches of its peers or of the project. It may become unused."""
    if finding.check == REMOVED_BY_IMPORT:
        return {"check": finding.check, "value": finding.value, "reason": _REASON}
    return {"check": finding.check, "node": finding.location.nodes[0], "path": waiver_path(finding), "reason": _REASON}


def merge_waivers(waivers: Sequence[dict[str, Any]], machines: Sequence[Machine]) -> list[dict[str, Any]]:
    """Replace the same waiver for each of several nodes by one without a node, if no node lacks it."""
    merged: list[dict[str, Any]] = []
    for waiver in waivers:
        wide = {key: value for key, value in waiver.items() if key != "node"}
        is_general = len(machines) > 1 and all({**wide, "node": machine.name} in waivers for machine in machines)
        chosen = wide if is_general and waiver["check"] not in _PER_NODE_CHECKS else waiver
        merged += [] if chosen in merged else [chosen]
    return merged
