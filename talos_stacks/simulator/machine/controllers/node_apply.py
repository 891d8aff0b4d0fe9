"""Keep the labels, annotations and taints of the configuration on the Node.

Source: controllers/k8s/node_apply.go and node_taint_spec.go of Talos v1.13.9 and v1.14.
"""

import json
from collections.abc import Mapping
from typing import Any

from talos_stacks.simulator.machine import drain, durations
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.documents import section
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.topology.labels import worker_may_set

CONTROL_PLANE = "node-role.kubernetes.io/control-plane"


def node_spec(settings: Settings) -> dict[str, dict[str, Any]]:
    """Return the desired labels, annotations and taints, each by key."""
    document = settings.document("KubeNodeConfig")
    if document:
        parts = [document.get(key) for key in ("labels", "annotations", "taints")]
    else:
        parts = [settings.machine.get(field) for field in ("nodeLabels", "nodeAnnotations", "nodeTaints")]
    labels, annotations, taints = ({str(key): str(value) for key, value in section(part).items()} for part in parts)
    if settings.is_control_plane and not document:  # a document has to list the role's label and taint itself
        labels.setdefault(CONTROL_PLANE, "")
        if not settings.cluster.get("allowSchedulingOnControlPlanes"):
            taints.setdefault(CONTROL_PLANE, "NoSchedule")
    return {"labels": labels, "annotations": annotations, "taints": {key: _taint(key, taints[key]) for key in taints}}


async def apply_node(session: BootContext) -> None:
    """Retry until the Node matches, or until another configuration asks for something else."""
    spec = node_spec(session.settings)
    while node_spec(session.settings) == spec:
        if session.kubelet.joined and (node := await drain.get_node(session)):
            patch = node_patch(node, session.settings)
            if patch == {} or (patch and await drain.patch_node(session, patch)):
                return
        await session.clock.sleep(durations.RETRY, at_least=0.5)


def node_patch(node: Mapping[str, Any], settings: Settings) -> dict[str, Any] | None:
    """Return Talos's update as a merge patch, or None if NodeRestriction rejects it, which it does as a whole."""
    metadata = node["metadata"]
    taints = {taint["key"]: taint for taint in node["spec"].get("taints") or ()}
    current = {"labels": metadata.get("labels", {}), "annotations": metadata.get("annotations", {}), "taints": taints}
    changes: dict[str, dict[str, Any]] = {part: {} for part in current}
    for part, wanted in node_spec(settings).items():
        marker, actual = f"talos.dev/owned-{part}", current[part]
        owned = json.loads(current["annotations"].get(marker, "[]"))
        ours = {key: value for key, value in wanted.items() if key in owned or actual.get(key, value) == value}
        changes[part] |= {key: ours.get(key) for key in (*owned, *ours) if ours.get(key) != actual.get(key)}
        if sorted(ours) != owned:
            changes["annotations"][marker] = json.dumps(sorted(ours), separators=(",", ":")) if ours else None
    if not any(changes.values()):
        return {}
    changed_taints = changes.pop("taints")
    if not settings.is_control_plane and (changed_taints or not all(map(worker_may_set, changes["labels"]))):
        return None
    spec = {"taints": [taint for taint in (taints | changed_taints).values() if taint]} if changed_taints else {}
    return {"metadata": {**changes, "resourceVersion": metadata.get("resourceVersion")}, "spec": spec}


def _taint(key: str, text: str) -> dict[str, str]:
    value, _, effect = text.rpartition(":")
    return {"key": key, **({"value": value} if value else {}), "effect": effect}
