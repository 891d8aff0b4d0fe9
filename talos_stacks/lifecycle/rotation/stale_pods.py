"""Find the pods that may trust only an old Kubernetes CA, and choose which one to replace next. Makes no calls.

A pod gets the CA from the ConfigMap kube-root-ca.crt, and client-go before 1.36 reads it only once. Talos gives the
controller manager only the issuing CA to publish there (render_secrets_static_pod.go in ad8823176). So no pod can
trust both CAs, and a restart helps only once the control planes issue from the new one.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from talos_stacks.clients.kubernetes.controllers import Controller
from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.kubernetes.pods import Pod, is_active, is_finished, is_serving, ready_seconds
from talos_stacks.lifecycle.health.workload.selection import field_of

ROOT_CA = "kube-root-ca.crt"
RESTARTED_FOR = "talos-stacks.dev/kubernetes-ca"
"""The annotation of a pod template that was changed in order to restart its pod. It has a digest of the new CA."""


@dataclass(frozen=True)
class Publication:
    """The new CA's digest, when each namespace got that CA, and the Nodes whose kubelets run."""

    digest: str
    times: Mapping[str, str]
    running_nodes: Collection[str]

    def predates(self, pod: Pod) -> bool:
        """Return whether the new CA was published before the pod was created. The API server writes both times."""
        metadata = pod["metadata"]
        is_marked = (metadata.get("annotations") or {}).get(RESTARTED_FOR) == self.digest
        return is_marked or str(metadata.get("creationTimestamp", "")) > self.times.get(metadata["namespace"], "")

    def is_stale(self, pod: Pod) -> bool:
        """Return whether a pod on a running Node may have read the old CA."""
        return mounts_ca(pod) and pod["spec"].get("nodeName") in self.running_nodes and not self.predates(pod)

    def relevant(self, pods: Sequence[Pod]) -> list[Pod]:
        """Return the pods on running Nodes, and the replacements that have no Node yet."""

        def counts(pod: Pod) -> bool:
            node = pod["spec"].get("nodeName")
            return node in self.running_nodes if node else self.predates(pod)

        return [pod for pod in pods if not is_finished(pod) and counts(pod)]


def mounts_ca(pod: Pod) -> bool:
    """Return whether a pod is active and has the CA, as every pod with a service account token does."""
    volumes = pod["spec"].get("volumes") or ()
    sources = [*volumes, *(source for volume in volumes for source in field_of(volume, "projected.sources") or ())]
    return is_active(pod) and any(field_of(source, "configMap.name") == ROOT_CA for source in sources)


def changed_at(config_map: Object) -> str:
    """Return when an object was last written, in a format that sorts as text."""
    metadata = config_map["metadata"]
    times = (entry.get("time", "") for entry in metadata.get("managedFields") or ())
    return str(max([metadata["creationTimestamp"], *times]))


def is_available(pod: Pod, controller: Controller) -> bool:
    """Return whether a pod has served for as long as its controller requires."""
    return is_serving(pod) and ready_seconds(pod) >= controller.min_ready_seconds


def choose_eviction(pods: Sequence[Pod], controller: Controller, count: int, publication: Publication) -> Pod | None:
    """Return the stale pod that the workload can do without now. It had ``count`` pods before the first eviction.

    A pod that serves goes only while all others do. That needs no memory, so a repetition takes no further pod down.
    """
    stale = [pod for pod in pods if publication.is_stale(pod)]
    if broken := [pod for pod in stale if not is_serving(pod)]:
        return broken[0]
    is_complete = len(pods) >= count and all(is_available(pod, controller) for pod in pods)
    return stale[0] if stale and is_complete else None


def can_surge(controller: Controller) -> bool:
    """Return whether a workload has one pod, whose replacement can start beside it after a change of the template.

    An operator would revert that change. A claim or a port of the host may serve only one pod at a time.
    """
    spec = field_of(controller.found, "spec.template.spec") or {}
    ports = (port for container in spec.get("containers") or () for port in container.get("ports") or ())
    has_claim = any("persistentVolumeClaim" in volume for volume in spec.get("volumes") or ())
    is_exclusive = has_claim or spec.get("hostNetwork") or any(port.get("hostPort") for port in ports)
    is_single = controller.reference.kind == "Deployment" and controller.wanted == 1
    return is_single and not (is_exclusive or controller.spec.get("paused") or has_operator(controller))


def has_operator(controller: Controller) -> bool:
    """Return whether another object owns a workload."""
    return bool(field_of(controller.found, "metadata.ownerReferences"))
