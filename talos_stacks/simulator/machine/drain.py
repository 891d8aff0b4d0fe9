"""What Talos itself does with its Node: cordon and drain it before it goes down, and uncordon it when it is back."""

import asyncio
import ssl
from collections.abc import Iterator, Mapping
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from talos_stacks.machinery.pki import CLIENT
from talos_stacks.simulator.machine.http import Answer, ask
from talos_stacks.simulator.machine.pki import client_context
from talos_stacks.simulator.machine.services.kubelet import API_PORT

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session

_MARK = "talos.dev/cordoned"
_MIRROR = "kubernetes.io/config.mirror"
_MERGE = {"content-type": "application/merge-patch+json"}
_JSON = {"content-type": "application/json"}
_CORDON, _DRAIN, _PAUSE = 60.0, 300.0, 5.0  # simulated seconds
_POLL = 0.2  # real seconds at least between two calls
_GRACE = 60  # seconds that a pod gets


async def cordon(session: "Session") -> bool:
    """Cordon the Node and mark that it was Talos; one that somebody else cordoned is left alone. False without an API.

    A machine whose kubelet never joined has nothing to cordon.
    """
    if not session.kubelet.joined:
        return True
    for _ in range(int(_CORDON / _PAUSE)):
        if (node := await _node(session)) and (_cordoned(node) or await _mark(session, cordoned=True)):
            session.machine.record("cordoned")
            return True
        await session.machine.world.clock.sleep(_PAUSE, at_least=_POLL)
    return False


async def drain(session: "Session") -> None:
    """List the Node's pods once and evict them. A pod that a budget keeps for five minutes is left running.

    Source: Talos v1.12.11, pkg/kubernetes/kubernetes.go.
    """
    listed = await _ask(session, f"/api/v1/pods?fieldSelector=spec.nodeName={session.hostname}")
    items = listed.json().get("items", ()) if listed and listed.status == HTTPStatus.OK else ()
    pods = [pod["metadata"] for pod in items if _evictable(pod["metadata"])]
    gone = await asyncio.gather(*(_evict(session, metadata) for metadata in pods))
    if left := [metadata["name"] for metadata, is_gone in zip(pods, gone, strict=True) if not is_gone]:
        session.machine.record("drain-failed", pods=left)


async def _evict(session: "Session", metadata: Mapping[str, Any]) -> bool:
    """Evict one pod and return whether it is gone. Only a refusal by a budget is retried."""
    place = {"name": metadata["name"], "namespace": metadata["namespace"]}
    options = {"gracePeriodSeconds": _GRACE}
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": place, "deleteOptions": options}
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    for _ in range(int(_DRAIN / _PAUSE)):
        answer = await _ask(session, f"{path}/eviction", "POST", eviction, _JSON)
        if answer is None:
            return False
        if answer.status < HTTPStatus.BAD_REQUEST:
            return await _wait_for_deletion(session, path, metadata["uid"])
        if answer.status != HTTPStatus.TOO_MANY_REQUESTS:
            return answer.status == HTTPStatus.NOT_FOUND
        await session.machine.world.clock.sleep(_PAUSE, at_least=_POLL)
    return False


async def _wait_for_deletion(session: "Session", path: str, uid: str) -> bool:
    """Return whether the pod is deleted, or replaced by another of its name, within its grace period."""
    for _ in range(int(_GRACE / _PAUSE)):
        answer = await _ask(session, path)
        if answer and answer.status == HTTPStatus.NOT_FOUND:
            return True
        if answer and answer.status == HTTPStatus.OK and answer.json()["metadata"]["uid"] != uid:
            return True
        await session.machine.world.clock.sleep(_PAUSE, at_least=_POLL)
    return False


async def uncordon(session: "Session") -> None:
    """Remove Talos's own cordon once the Node exists. Like Talos's NodeApplyController, retry until that succeeds."""
    while True:
        if session.kubelet.joined and (node := await _node(session)):
            if _MARK not in node["metadata"].get("annotations", {}):
                return
            if await _mark(session, cordoned=False):
                session.machine.record("uncordoned")
                return
        await session.machine.world.clock.sleep(_PAUSE, at_least=_POLL)


def _cordoned(node: Mapping[str, Any]) -> bool:
    return bool(node["spec"].get("unschedulable"))


def _evictable(metadata: Mapping[str, Any]) -> bool:
    controllers = [owner["kind"] for owner in metadata.get("ownerReferences") or () if owner.get("controller")]
    mirrored = _MIRROR in (metadata.get("annotations") or {})
    return bool(controllers) and not mirrored and "DaemonSet" not in controllers


async def _node(session: "Session") -> dict[str, Any] | None:
    answer = await _ask(session, f"/api/v1/nodes/{session.hostname}")
    return dict(answer.json()) if answer and answer.status == 200 else None


async def _mark(session: "Session", *, cordoned: bool) -> bool:
    value = "true" if cordoned else None
    patch = {"metadata": {"annotations": {_MARK: value}}, "spec": {"unschedulable": cordoned or None}}
    answer = await _ask(session, f"/api/v1/nodes/{session.hostname}", "PATCH", patch, _MERGE)
    return answer is not None and answer.status == 200


async def _ask(
    session: "Session", path: str, method: str = "GET", body: object = None, headers: Mapping[str, str] | None = None
) -> Answer | None:
    for address, context in _servers(session):
        try:
            return await ask(address, API_PORT, context, path, method=method, body=body, headers=headers)
        except (OSError, TimeoutError):
            continue
    return None


def _servers(session: "Session") -> Iterator[tuple[str, ssl.SSLContext]]:
    for peer in session.machine.world.control_planes(session.settings):
        if peer.session:
            authority = peer.session.settings.kubernetes_ca
            pair = authority.issue("talos", [CLIENT], organization="system:masters")
            yield peer.session.address, client_context(authority.crt, pair)
