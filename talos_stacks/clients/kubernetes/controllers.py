"""The controllers of pods: how many ready pods they need, which pods they have, and their rollouts."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace

from talos_stacks.clients.kubernetes import pods
from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference, Resource, list_items
from talos_stacks.clients.kubernetes.pods import Pod
from talos_stacks.findings import join_names

_PAGE = 250  # objects
_PODS = Resource("/api/v1", "pods", namespaced=True)
_APPS = {
    kind: Resource("/apis/apps/v1", f"{kind.lower()}s", namespaced=True)
    for kind in ("ControllerRevision", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet")
}
_OPERATORS = {
    "In": "{key} in ({values})",
    "NotIn": "{key} notin ({values})",
    "Exists": "{key}",
    "DoesNotExist": "!{key}",
}
_VM_INSTANCE = ("kubevirt.io", "VirtualMachineInstance")
_SHARE_MANAGER = ("longhorn.io", "ShareManager")
_DATABASE = ("postgresql.cnpg.io", "Cluster")
SERVER_KINDS = frozenset({_VM_INSTANCE, _SHARE_MANAGER})
"""The groups and kinds whose pods have the restart policy Never only because their operator replaces a failed pod."""


def controllers_of(pod: Pod) -> list[Reference]:
    """Return a pod's controller, after the Deployment that may be behind it. A static pod is its own controller.

    A Deployment names each ReplicaSet after itself and the label pod-template-hash, which saves reading the ReplicaSet.
    """
    metadata = pod["metadata"]
    owner = next((owner for owner in metadata.get("ownerReferences") or () if owner.get("controller")), None)
    if owner is None:
        return []
    namespace, group = metadata["namespace"], owner.get("apiVersion", "").rpartition("/")[0]
    if (group, owner["kind"]) == ("", "Node"):
        return [Reference("Pod", namespace, metadata["name"])]
    direct = Reference(owner["kind"], namespace, owner["name"], group)
    suffix = f"-{(metadata.get('labels') or {}).get('pod-template-hash')}"
    if (group, direct.kind) == ("apps", "ReplicaSet") and direct.name.endswith(suffix):
        return [Reference("Deployment", namespace, direct.name.removesuffix(suffix), group), direct]
    return [direct]


def format_selector(selector: Object) -> str:
    """Return a label selector in query syntax. A selector without terms matches every pod."""
    terms = [f"{key}={value}" for key, value in (selector.get("matchLabels") or {}).items()]
    for item in selector.get("matchExpressions") or ():
        terms.append(_OPERATORS[item["operator"]].format(key=item["key"], values=",".join(item.get("values") or ())))
    return ",".join(terms)


def revision_of(pod: Pod) -> str:
    """Return the hash of the template from which a pod was created. A StatefulSet puts its own name before it."""
    labels = pod["metadata"].get("labels") or {}
    return str(labels.get("pod-template-hash") or labels.get("controller-revision-hash")).rpartition("-")[2]


@dataclass(frozen=True)
class Controller:
    """A controller as it is now. Kinds of operators have only some of these fields."""

    reference: Reference
    found: Object

    @classmethod
    def of(cls, found: Object, group: str = "apps") -> Controller:
        metadata = found["metadata"]
        return cls(Reference(found["kind"], metadata.get("namespace", ""), metadata.get("name", ""), group), found)

    @property
    def spec(self) -> Object:
        return self.found.get("spec") or {}

    @property
    def wanted(self) -> int | None:
        """How many pods it wants now, if it says so. CloudNativePG calls them instances, and Strimzi lists them."""
        kind = self.reference.group, self.found.get("kind")
        if kind == ("kubevirt.io", "VirtualMachine"):
            return int(self._is_vm_wanted)
        if kind == _SHARE_MANAGER:
            return int(self._status.get("state") != "stopped")  # It stops once no pod uses its volume.
        if kind == _DATABASE and self._is_database_stopped:
            return 0
        if isinstance(pods := self.spec.get("pods"), list):
            return len(pods)
        counts = (self.spec.get("replicas"), self.spec.get("instances"))
        return next((count for count in counts if isinstance(count, int)), None)

    def needed(self, before: int) -> int:
        """Return how many ready pods it needs now, if it had ``before`` of them before a change."""
        return before if self.wanted is None else min(before, self.wanted)

    @property
    def size(self) -> int:
        """How many pods a built-in kind has once its rollout is complete."""
        return self.reported_pods if self.reference.kind == "DaemonSet" else int(self.spec.get("replicas", 1))

    @property
    def strategy(self) -> Object:
        """How a built-in kind replaces its pods."""
        found = self.spec.get("strategy") or self.spec.get("updateStrategy")
        return found if found and self.reference.group == "apps" else {}

    @property
    def partition(self) -> int:
        """How many pods of a StatefulSet keep their old template on purpose."""
        return int((self.strategy.get("rollingUpdate") or {}).get("partition", 0))

    @property
    def reported_ready(self) -> int:
        """How many ready pods its status reports. Kubernetes omits a zero."""
        return self._reported("readyReplicas")

    @property
    def reported_available(self) -> int:
        return self._reported("availableReplicas", "numberAvailable")

    @property
    def min_ready_seconds(self) -> int:
        """How long a pod has to be ready before it counts. In an operator's kind, the field can mean anything."""
        return int(self.spec.get("minReadySeconds") or 0) if self.reference.group == "apps" else 0

    @property
    def reported_updated(self) -> int:
        """How many pods its status reports with the newest template. The other counts include old pods."""
        return self._reported("updatedReplicas", "updatedNumberScheduled")

    @property
    def reported_pods(self) -> int:
        """How many pods its status reports, ready or not."""
        return self._reported("replicas", "desiredNumberScheduled", "readyReplicas")

    @property
    def selector(self) -> str:
        """The label selector of its pods. Empty for an operator's kind, in which a selector can mean anything."""
        return format_selector(self.spec.get("selector", {})) if self.reference.group == "apps" else ""

    @property
    def _status(self) -> Object:
        return self.found.get("status") or {}

    @property
    def _is_vm_wanted(self) -> bool:
        """A VM that always runs is Stopped for a moment between two instances. A paused VM has no ready pod."""
        state = self._status.get("printableStatus")
        if state in ("Stopping", "Stopped"):
            return self.spec.get("runStrategy") == "Always" or self.spec.get("running") is True
        return state != "Paused"

    @property
    def _is_database_stopped(self) -> bool:
        """The annotation that asks for hibernation is not enough, because an unhealthy Cluster does not obey it.

        The condition is false until the last pod is gone (pkg/reconciler/hibernation/status.go). A fenced Cluster keeps
        its pods, but they run no database.
        """
        for condition in self._status.get("conditions") or ():
            is_stopping = condition.get("reason") in ("DeletingPods", "WaitingPodsDeletion")
            if condition.get("type") == "cnpg.io/hibernation" and (is_stopping or condition.get("status") == "True"):
                return True
        return '"*"' in (self.found["metadata"].get("annotations") or {}).get("cnpg.io/fencedInstances", "")

    def _reported(self, *names: str) -> int:
        return max((count for count in map(self._status.get, names) if isinstance(count, int)), default=0)


class Controllers:
    """Reads controllers through one API server. Methods raise KubernetesError."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._objects = Objects(client)

    async def get(self, reference: Reference) -> Controller | None:
        """Return a controller, or None if it is deleted or being deleted.

        KubeVirt deletes the instance of a VM whenever its pod ends, so the VirtualMachine of that name stands for it.
        """
        is_instance = (reference.group, reference.kind) == _VM_INSTANCE
        found = await self._find(replace(reference, kind="VirtualMachine")) if is_instance else None
        found = found or await self._find(reference)
        return Controller(reference, found) if found and not found["metadata"].get("deletionTimestamp") else None

    async def _find(self, reference: Reference) -> Object | None:
        resource = _APPS.get(reference.kind) if reference.group == "apps" else None
        resource = resource or await self._objects.resource(reference.group, reference.kind)
        return await self._objects.get(resource.path(reference.namespace, reference.name)) if resource else None

    async def pods(self, reference: Reference, selector: str, **query: str) -> AsyncIterator[Pod]:
        """Yield the pods of a controller, a page at a time. ``selector`` only narrows the search."""
        async for pod in self.select_pods(reference.namespace, selector, **query):
            if reference in controllers_of(pod):
                yield pod

    def select_pods(self, namespace: str, selector: str, **query: str) -> AsyncIterator[Pod]:
        """Yield the pods that match a label selector, in one namespace or else in all."""
        if selector:
            query["labelSelector"] = selector
        return list_items(self._client, _PODS.path(namespace), _PAGE, **query)

    async def of_kind(self, kind: str) -> AsyncIterator[Controller]:
        """Yield the controllers of a kind in the group apps, in all namespaces."""
        async for found in list_items(self._client, _APPS[kind].path(), _PAGE):
            yield Controller.of({**found, "kind": kind})

    async def revisions(self, controller: Controller) -> dict[str, Object]:
        """Return the pod spec of each template that a built-in kind has had, by its hash. The newest is the last."""
        reference, history = controller.reference, []
        path = _APPS["ReplicaSet" if reference.kind == "Deployment" else "ControllerRevision"].path(reference.namespace)
        async for item in list_items(self._client, path, _PAGE, labelSelector=controller.selector):
            if reference in controllers_of(item):
                annotations = item["metadata"].get("annotations") or {}
                number = int(item.get("revision") or annotations.get("deployment.kubernetes.io/revision", 0))
                history.append((number, item["metadata"]["name"], item.get("data", item)["spec"]["template"]["spec"]))
        return {name.rpartition("-")[2]: spec for _, name, spec in sorted(history)}


_KINDS = ("Deployment", "DaemonSet", "StatefulSet")
_CONTROL_PLANE_TAINT = ("node-role.kubernetes.io/control-plane", "", "NoSchedule")


@dataclass(frozen=True)
class Pending:
    """A rollout that is incomplete."""

    reason: str
    is_excused: bool = False
    """Only the lack of a Node that can run its pods holds it up."""
    dead_nodes: Sequence[str] = ()
    """The Nodes that stop a DaemonSet. The pod on a dead Node never terminates, so the controller does not pass it."""


def is_workload(reference: Reference) -> bool:
    return reference.group == "apps" and reference.kind in _KINDS


def has_rolling_update(workload: Object) -> bool:
    """Return whether changing this workload starts a rolling update of pods."""
    return not workload["spec"].get("paused") and Controller.of(workload).strategy.get("type") != "OnDelete"


async def read_pending(client: Client, workload: Object, nodes: Sequence[Node]) -> Pending | None:
    """Return why a workload's rollout is incomplete. Unavailable Nodes excuse only the pods that they can hold up."""
    reason = pending_reason(workload, down=0)
    if not reason:
        return None
    usable = [node for node in nodes if node.ready and node.is_initialized and not node.unschedulable]
    if not usable:  # as in a cluster whose CNI or cloud controller manager is installed later
        return Pending(reason, is_excused=True)
    stranded, culprit = await _examine_pods(client, workload, {node.name for node in nodes if node.ready})
    down = min(len(nodes) - len(usable), len(stranded))
    has_no_worker = all(_CONTROL_PLANE_TAINT in node.taints for node in nodes)
    if stranded and (has_no_worker or not pending_reason(workload, down=down)):
        return Pending(reason, is_excused=True)
    dead = [node.name for node in nodes if not node.is_reporting]
    if dead and workload["kind"] == "DaemonSet" and pending_reason(workload, down=down, require_available=False):
        reason += (
            f", and a pod on a dead Node counts against its maxUnavailable: repair {join_names(dead, limit=5)},"
            " or set `retire: true`, which gives up the node's local data (docs/how-to/dead-node.md)"
        )
        return Pending(reason, dead_nodes=dead)
    example = culprit or next(iter(stranded), None)
    return Pending(f"{reason}, and {pods.describe(example)}" if example else reason)


async def _examine_pods(client: Client, workload: Object, ready: set[str]) -> tuple[list[pods.Pod], pods.Pod | None]:
    """Return either a workload's pods that have no ready Node to run on, or a pod that fails for another reason."""
    controller = Controller.of(workload)
    stranded = []
    async for pod in Controllers(client).pods(controller.reference, controller.selector):
        if pods.is_finished(pod):
            continue
        node = pod["spec"].get("nodeName")
        if pods.is_unschedulable(pod) or (node and node not in ready):
            stranded.append(pod)
        elif not pods.is_serving(pod):
            return [], pod
    return stranded, None


def pending_reason(workload: Object, *, down: int, require_available: bool = True) -> str:
    """Return why a rollout is incomplete, or "". With ``require_available``, the pods must also be available.

    ``down`` is the number of pods that may be missing or outdated.

    The rules are those of `kubectl rollout status` (pkg/polymorphichelpers/rollout_status.go), except that a
    StatefulSet's pods must be available and not only ready, and that a Deployment may still finish after its progress
    deadline.
    """
    kind, status = workload["kind"], workload.get("status") or {}
    if status.get("observedGeneration", 0) < workload["metadata"].get("generation", 0):
        return "its controller has not observed the change yet"
    controller = Controller.of(workload)
    existing, updated, available = controller.reported_pods, controller.reported_updated, controller.reported_available
    desired = controller.size
    kept = min(controller.partition, desired)
    if updated < desired - kept - down:
        reason = f"{updated} of {desired - kept} pods are updated"
        if kind == "StatefulSet" and available < existing:
            reason += ", and it replaces no pod while one is not ready; once its manifest is correct, delete that pod"
        return reason
    # An old pod runs until its successor is available, and counts as available itself.
    if existing - updated > kept + down:
        return f"{existing - updated - kept} of its {existing} pods are still the old ones"
    if require_available and available < desired - down:
        return f"{available} of {desired} pods are available"
    return ""
