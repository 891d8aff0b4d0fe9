"""Moving the pods of a Node away by evictions, which respect disruption budgets."""

import asyncio
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes.client import Client, KubernetesError

_MIRROR = "kubernetes.io/config.mirror"
_CORDON_TAINT = "node.kubernetes.io/unschedulable"
_OVER = frozenset({"Succeeded", "Failed"})
_PAUSE = 1.0  # seconds between two looks


@dataclass(frozen=True)
class Pod:
    """A pod that has to go. Another pod of the same name is told from it by its ``uid``."""

    namespace: str
    name: str
    uid: str

    def __str__(self) -> str:
        """namespace/name."""
        return f"{self.namespace}/{self.name}"


class DrainError(Exception):
    """Pods that did not go in time: by name, each with what holds it."""

    def __init__(self, node: str, waited: float, held: Mapping[str, str]) -> None:
        """Keep what is told: ``waited`` is in seconds, ``held`` the reasons by pod."""
        self.held = held
        pods = "; ".join(f"{pod}: {why}" for pod, why in sorted(held.items()))
        cure = "make room for them elsewhere, or loosen their budget (`kubectl get pdb -A`)"
        super().__init__(f"{node}: pods are still on it after {waited:.0f} s: {pods}; {cure}")


class _Targets:
    """The pods that one drain evicts: those of its first listing, and those that were being scheduled at the cordon.

    A later pod stays if it tolerates the cordon or replaces an evicted pod on the same Node. Its own replacement would
    land there again, and the drain would never end.
    """

    def __init__(self) -> None:
        self._pods: set[Pod] = set()
        self._workloads: set[tuple[str, str, str]] = set()
        self._is_first_listing = True

    def select(self, listed: Iterable[Mapping[str, Any]]) -> list[Pod]:
        """Return the listed pods that have to leave the Node."""
        selected = []
        for item in listed:
            metadata = item["metadata"]
            pod, workload = Pod(metadata["namespace"], metadata["name"], metadata.get("uid", "")), _workload(metadata)
            stays = _tolerates_cordon(item) or workload in self._workloads
            if self._is_first_listing or pod in self._pods or not stays:
                self._pods.add(pod)
                self._workloads.add(workload)
                selected.append(pod)
        self._is_first_listing = False
        return selected


async def drain(
    client: Client, node: str, *, timeout: float, report: Callable[[str], None] = lambda _: None, pause: float = _PAUSE
) -> None:
    """Evict every pod of a cordoned Node and wait until all are gone; times are in seconds.

    Pods of DaemonSets and static pods stay, and those that have ended. So do pods that arrive in spite of the cordon.
    Whatever is refused now, by a budget, a webhook or a busy API server, is asked again until the time is up.
    Raises DrainError.
    """
    clock = asyncio.get_running_loop().time
    start, told, targets = clock(), "", _Targets()
    while True:
        held = await _round(client, node, targets)
        if not held:
            return
        words = f"{node}: waiting for {len(held)} pod{'' if len(held) == 1 else 's'} to go: {_few(held)}"
        if words != told:
            report(words)
            told = words
        if clock() - start + pause > timeout:
            raise DrainError(node, clock() - start, held)
        await asyncio.sleep(pause)


async def _round(client: Client, node: str, targets: _Targets) -> dict[str, str]:
    """Evict what is there; return what is left by pod, each with what holds it."""
    try:
        pods = targets.select(await _pods(client, node))
    except KubernetesError as error:
        return {"its pods": error.said}
    results = await asyncio.gather(*(_evict(client, pod) for pod in pods))
    return {str(pod): held for pod, held in zip(pods, results, strict=True) if held}


async def _pods(client: Client, node: str) -> list[Mapping[str, Any]]:
    found = await client.get("/api/v1/pods", fieldSelector=f"spec.nodeName={node}")
    return [pod for pod in found["items"] if _has_to_go(pod) and pod["spec"].get("nodeName") == node]


def _tolerates_cordon(pod: Mapping[str, Any]) -> bool:
    return any(
        toleration.get("effect") in (None, "", "NoSchedule")
        and toleration.get("key") in (None, "", _CORDON_TAINT)
        and not toleration.get("value")
        for toleration in pod["spec"].get("tolerations") or ()
    )


def _workload(metadata: Mapping[str, Any]) -> tuple[str, str, str]:
    """Return what a pod has in common with its replacement: the controller, or without one the pod's name."""
    controllers = (owner for owner in metadata.get("ownerReferences") or () if owner.get("controller"))
    controller = next(controllers, {"kind": "Pod", "name": metadata["name"]})
    return metadata["namespace"], controller["kind"], controller["name"]


def _has_to_go(pod: Mapping[str, Any]) -> bool:
    metadata = pod["metadata"]
    owners = metadata.get("ownerReferences") or ()
    return not (
        _MIRROR in (metadata.get("annotations") or {})
        or any(owner.get("controller") and owner["kind"] in {"DaemonSet", "Node"} for owner in owners)
        or (pod.get("status") or {}).get("phase") in _OVER
    )


async def _evict(client: Client, pod: Pod) -> str:
    """Ask for an eviction; return what holds the pod, empty where it is gone."""
    eviction = {
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": {"namespace": pod.namespace, "name": pod.name},
        "deleteOptions": {"preconditions": {"uid": pod.uid}} if pod.uid else {},
    }
    try:
        await client.post(f"/api/v1/namespaces/{pod.namespace}/pods/{pod.name}/eviction", eviction)
    except KubernetesError as error:
        return "" if error.status in {HTTPStatus.NOT_FOUND, HTTPStatus.CONFLICT} else error.said
    return "is ending"


def _few(held: Mapping[str, str]) -> str:
    names = sorted(held)
    return ", ".join(names if len(names) <= 3 else [*names[:2], f"{len(names) - 2} more"])
