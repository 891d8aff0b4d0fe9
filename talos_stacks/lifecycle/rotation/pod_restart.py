"""Replace the pods that have read the old Kubernetes CA, one pod of each workload at a time.

A pod gets the CA from the ConfigMap kube-root-ca.crt, and client-go before 1.36 reads it only once. Before 1.15,
Talos gives the controller manager only the issuing CA to publish there (render_secrets_static_pod.go). No pod can trust
both CAs then, and a restart helps only once the control planes issue from the new one.
"""

import hashlib
from collections import defaultdict
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum, auto
from functools import partial

from talos_stacks.clients.kubernetes import Client, nodes
from talos_stacks.clients.kubernetes.controllers import Controller, Controllers, controllers_of
from talos_stacks.clients.kubernetes.drain import request_eviction
from talos_stacks.clients.kubernetes.objects import Object, Reference
from talos_stacks.clients.kubernetes.pods import (
    Pod,
    all_pods,
    describe,
    is_active,
    is_finished,
    is_serving,
    name_of,
    ready_seconds,
)
from talos_stacks.clients.talos import NotReady
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import WaitOptions, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.baseline import gather_few
from talos_stacks.lifecycle.workload.presets import field_of
from talos_stacks.lifecycle.workload.spec import SKIP, WorkloadCheck, is_skipped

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


_HINT = "fix the cause, and run `talos-stacks up` to resume the rotation"


class _Stage(IntEnum):
    """The order of the restarts. New pods need the CNI and kube-proxy, and then DNS."""

    HOST_NETWORK = auto()
    SYSTEM = auto()
    APPLICATIONS = auto()
    OPERATED = auto()
    """Several workloads can be one system, as Rook's OSDs are. So these restart one after another."""


@dataclass(frozen=True)
class _Workload:
    """A controller with stale pods, and how many pods it had and how many of them served before its restart."""

    reference: Reference
    stage: _Stage
    count: int
    serving: int


@dataclass(frozen=True, repr=False)
class PodRestart:
    """The restart for one new CA. It keeps no record, because a pod's age shows whether it has been replaced."""

    ca: str
    """The CA in PEM. All control planes must publish it."""
    control_planes: Sequence[NodeRef]
    client_pool: ClientPool
    wait_options: WaitOptions
    check: WorkloadCheck

    async def run(self) -> None:
        """Restart the workloads, and name the other stale pods. Raises NotReady, KubernetesError and OperationError."""
        publication = await self._poll(self._read_publication)
        if not publication.times:
            return
        workloads = await self._poll(partial(_find_workloads, publication=publication))
        for stage in _Stage:
            restarts = (self._restart(workload, publication) for workload in workloads if workload.stage is stage)
            results = [await item for item in restarts] if stage is _Stage.OPERATED else await gather_few(restarts)
            if failures := list(filter(None, results)):
                hint = f"the old Kubernetes CA is still trusted; to finish without these workloads, set {SKIP}=1"
                raise OperationError("\n".join([*failures, hint]))
        if left := [name_of(pod) for pod in await self._poll(all_pods) if publication.is_stale(pod)]:
            problem = "these pods were not restarted, and may have only the old Kubernetes CA"
            hint = "restart those that use the Kubernetes API, or reboot their nodes with `talos-stacks reboot`"
            warn(self.wait_options.report, f"{problem}: {join_names(left, limit=10)}; {hint}")

    async def _read_publication(self, api: Client) -> Publication | Unmet:
        ca = self.ca.strip()
        namespaces = {pod["metadata"]["namespace"] for pod in await all_pods(api) if mounts_ca(pod)}
        times = {}
        if namespaces:
            for item in (await api.get("/api/v1/configmaps", fieldSelector=f"metadata.name={ROOT_CA}"))["items"]:
                if ca in (item.get("data") or {}).get("ca.crt", ""):
                    times[item["metadata"]["namespace"]] = changed_at(item)
        if missing := namespaces - times.keys():
            seen = f"{ROOT_CA} lacks it in {join_names(sorted(missing), limit=3)}"
            return Unmet(seen, f"see the log of kube-controller-manager, {_HINT}", "the new CA to be published")
        running_nodes = {node.name for node in await nodes.nodes(api) if node.is_reporting}
        return Publication(hashlib.sha256(ca.encode()).hexdigest()[:16], times, running_nodes)

    async def _restart(self, workload: _Workload, publication: Publication) -> str:
        """Return why the rotation has to stop, or "". Each pod gets the whole timeout."""
        self.wait_options.report(progress.activity(self.control_planes[0], f"restarting {workload.reference}"))
        try:
            while await self._poll(partial(_advance, workload=workload, publication=publication)):
                pass
        except NotReady as error:
            is_excluded = workload.reference.namespace in self.check.excluded_namespaces
            if self.check.is_enabled and not is_excluded and not is_skipped():
                return str(error)
            warn(self.wait_options.report, f"{workload.reference} did not restart: {error.seen}")
        return ""

    async def _poll[T](self, work: Callable[[Client], Awaitable[T | Unmet]]) -> T:
        return await poll_api(self.client_pool, self.control_planes, self.control_planes[0], self.wait_options, work)


async def _find_workloads(api: Client, publication: Publication) -> list[_Workload]:
    """Return the workloads with a stale pod. An operator's own kind is left out, because its pods may hold data."""
    owned = defaultdict(list)
    for pod in publication.relevant(await all_pods(api)):
        for reference in controllers_of(pod):
            owned[reference].append(pod)
    controllers = Controllers(api)
    workloads = []
    claimed: set[str] = set()
    for reference, pods in owned.items():  # A Deployment comes before its ReplicaSets, and claims their pods.
        stale = {pod["metadata"]["uid"] for pod in pods if publication.is_stale(pod)} - claimed
        if stale and reference.group == "apps" and (controller := await controllers.get(reference)):
            claimed |= stale
            workloads.append(_Workload(reference, _stage_of(controller), len(pods), sum(map(is_serving, pods))))
    return workloads


def _stage_of(controller: Controller) -> _Stage:
    if controller.reference.kind == "DaemonSet" and field_of(controller.found, "spec.template.spec.hostNetwork"):
        return _Stage.HOST_NETWORK
    if has_operator(controller):
        return _Stage.OPERATED
    return _Stage.SYSTEM if controller.reference.namespace == "kube-system" else _Stage.APPLICATIONS


async def _advance(api: Client, workload: _Workload, publication: Publication) -> bool | Unmet:
    """Take a workload's next step and return True, or return False once it has its pods back and none is stale."""
    reference, controllers = workload.reference, Controllers(api)
    controller = await controllers.get(reference)
    if controller is None:
        return False
    pods = publication.relevant([pod async for pod in controllers.pods(reference, controller.selector)])
    wanted = controller.needed(workload.count)
    available = [pod for pod in pods if is_available(pod, controller)]
    waiting = next((pod for pod in pods if pod not in available), None)
    seen = describe(waiting) if waiting else f"it has {len(available)} ready pods"
    if not any(map(publication.is_stale, pods)):
        if len(available) >= min(workload.serving, wanted):
            return False
    elif workload.serving and can_surge(controller):
        annotations = field_of(controller.found, "spec.template.metadata.annotations") or {}
        if annotations.get(RESTARTED_FOR) != publication.digest:
            template = {"metadata": {"annotations": {RESTARTED_FOR: publication.digest}}}
            path = f"/apis/apps/v1/namespaces/{reference.namespace}/deployments/{reference.name}"
            await api.merge(path, {"spec": {"template": template}})
            return True
    elif pod := choose_eviction(pods, controller, wanted, publication):
        obstacle = await request_eviction(api, pod)
        if not obstacle:
            return True
        seen = f"{name_of(pod)} cannot be evicted: {obstacle}"
    return Unmet(seen, _hint_for(waiting), f"{reference} to restart with the new Kubernetes CA")


def _hint_for(pod: Pod | None) -> str:
    """kube-proxy 1.33 and 1.34 can leave an API server's nftables chain empty, which its restart does not repair."""
    if pod is None or not (node := pod["spec"].get("nodeName")):
        return _HINT
    return f"{_HINT}; if the pod cannot reach the Kubernetes API, `talos-stacks reboot {node}` resets its node's rules"
