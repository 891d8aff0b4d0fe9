"""Find out whether another Node could take a pod, from what the scheduler requires of a Node whatever its load."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import Node, first_nodes, nodes
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.pods import Pod, is_meant_for, is_pinned, meets_terms, tolerates, without_labels
from talos_stacks.clients.kubernetes.volumes import claimed_volumes, is_stored_on

CORDON_TAINT = "node.kubernetes.io/unschedulable"
_SAMPLE = 20
"""Most pods fit one of this many Nodes. The whole list can be megabytes, and every drain would read it."""


@dataclass(frozen=True)
class PlacementChange:
    """What the change of a drained Node means for its pods.

    Attributes:
        labels: The keys of the labels that it changes. The Nodes before this one may have lost them already.
        taints: The keys of the taints that it changes.
        is_final: The Node leaves without a successor.
        cordon: The annotation of the Nodes that are drained together with this one.
    """

    labels: Collection[str] = ()
    taints: Collection[str] = ()
    is_final: bool = False
    cordon: str = ""


class Placement:
    """One look at the Nodes, for the pods of a drained one. Methods raise KubernetesError."""

    def __init__(self, client: Client, node: str, change: PlacementChange) -> None:
        self._client = client
        self._node = node
        self._change = change
        self._sample: Sequence[Node] | None = None
        self._listed: Sequence[Node] | None = None

    async def has_node_for(self, pod: Pod) -> bool:
        """Return whether a ready Node accepts the pod's replacement now, provided that it has room."""
        spec = _unscheduled(pod)
        ignores_cordon = tolerates(spec, CORDON_TAINT, "", "NoSchedule")

        def accepts(node: Node) -> bool:
            return node.ready and (ignores_cordon or not node.unschedulable) and is_meant_for(spec, node)

        return any(map(accepts, await self._first_nodes())) or any(map(accepts, await self._ready_nodes()))

    async def is_bound(self, pod: Pod) -> bool:
        """Return whether a pod has no Node but its own to go to, whatever this change does to the others.

        Such a pod is down while its Node is, as on a single worker. A Node that is only full or cordoned is a place to
        go to, and one that is not ready or is drained in the same batch is not.
        """
        spec, ready = _unscheduled(pod), await self._ready_nodes()
        own = next((node for node in ready if node.name == self._node), None)
        volumes = await claimed_volumes(self._client, pod)
        if own is None or is_pinned(spec) or any(is_stored_on(volume, own.name, own.labels) for volume in volumes):
            return True
        if self._change.is_final:
            return False
        if not is_meant_for(spec, own):  # It cannot return, unless this change corrects the Node.
            return self._may_fit(spec, volumes, own)
        others = (node for node in ready if node is not own and self._change.cordon not in node.annotations)
        return _follows_other_objects(spec) or not any(self._may_fit(spec, volumes, node) for node in others)

    def _may_fit(self, spec: Object, volumes: Sequence[Object], node: Node) -> bool:
        """Return whether a Node suits a pod, apart from the labels and taints that the change touches."""
        taints = frozenset(taint for taint in node.taints if taint[0] not in self._change.taints)
        return (
            is_meant_for(without_labels(spec, self._change.labels), replace(node, taints=taints))
            and all(meets_terms(node, (volume.get("nodeAffinity") or {}).get("required") or {}) for volume in volumes)
            and _extended_resources(spec) <= node.resources
        )

    async def _first_nodes(self) -> Sequence[Node]:
        if self._sample is None:
            self._sample, is_complete = await first_nodes(self._client, _SAMPLE)
            if is_complete:
                self._listed = self._sample
        return self._sample

    async def _ready_nodes(self) -> Sequence[Node]:
        if self._listed is None:
            self._listed = list(await nodes(self._client))
        return [node for node in self._listed if node.ready]


def _unscheduled(pod: Pod) -> Object:
    return {**pod["spec"], "nodeName": None}


def _follows_other_objects(spec: Object) -> bool:
    """Only the scheduler knows which Nodes have the pods or the devices that such a pod needs."""
    affinity = (spec.get("affinity") or {}).get("podAffinity") or {}
    return bool(affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or spec.get("resourceClaims"))


def _extended_resources(spec: Object) -> set[str]:
    """Return the devices and huge pages that a pod needs. Kubernetes requires a limit for each."""
    limits = ((container.get("resources") or {}).get("limits") or {} for container in spec.get("containers") or ())
    needed = (name for limit in limits for name, amount in limit.items() if amount != "0")
    return {name for name in needed if "/" in name or name.startswith("hugepages-")}
