"""Talos's own handling of its Node: cordon and drain before going down, and uncordon after the boot."""

import asyncio
import ssl
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from http import HTTPStatus
from typing import Any

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.machinery.pki import CLIENT_AUTH
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine.context import BootContext, has_route
from talos_stacks.simulator.machine.http import Response, send_request
from talos_stacks.simulator.machine.pki import CertificateAuthority, client_context

_CORDONED_ANNOTATION = "talos.dev/cordoned"
_MIRROR = "kubernetes.io/config.mirror"
_CORDON_TIMEOUT, _DRAIN_TIMEOUT, _RETRY_INTERVAL = 60.0, 300.0, 5.0  # simulated seconds
_POLL = 0.2  # minimum real seconds between two requests
_GRACE = 60  # seconds of termination grace period for a pod


async def cordon(session: BootContext) -> bool:
    """Cordon the Node and annotate it as cordoned by Talos. Return False if no API server accepts the change.

    A Node that is already cordoned is not annotated. A machine whose kubelet never joined has nothing to cordon.
    """
    if not session.kubelet.joined:
        return True
    for _ in range(int(_CORDON_TIMEOUT / _RETRY_INTERVAL)):
        if (node := await get_node(session)) and (_is_cordoned(node) or await _set_cordoned(session, cordoned=True)):
            session.record(JournalEvent.CORDONED)
            return True
        await session.clock.sleep(_RETRY_INTERVAL, at_least=_POLL)
    return False


async def drain(session: BootContext) -> None:
    """List the Node's pods once and evict them. A pod that a disruption budget blocks for five minutes keeps running.

    Source: Talos v1.12.11, pkg/kubernetes/kubernetes.go.
    """
    response = await _request(session, f"/api/v1/pods?fieldSelector=spec.nodeName={session.hostname}")
    items = response.json().get("items", ()) if response and response.status == HTTPStatus.OK else ()
    pods = [pod["metadata"] for pod in items if _is_evictable(pod["metadata"])]
    gone = await asyncio.gather(*(_evict(session, metadata) for metadata in pods))
    if remaining := [metadata["name"] for metadata, is_gone in zip(pods, gone, strict=True) if not is_gone]:
        session.record(JournalEvent.DRAIN_FAILED, pods=remaining)


async def _evict(session: BootContext, metadata: Mapping[str, Any]) -> bool:
    """Evict one pod and return whether it is gone. Only a rejection by a disruption budget is retried."""
    target = {"name": metadata["name"], "namespace": metadata["namespace"]}
    options = {"gracePeriodSeconds": _GRACE}
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": target, "deleteOptions": options}
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    for _ in range(int(_DRAIN_TIMEOUT / _RETRY_INTERVAL)):
        response = await _request(session, f"{path}/eviction", "POST", eviction)
        if response is None:
            return False
        if response.status < HTTPStatus.BAD_REQUEST:
            return await _wait_for_deletion(session, path, metadata["uid"])
        if response.status != HTTPStatus.TOO_MANY_REQUESTS:
            return response.status == HTTPStatus.NOT_FOUND
        await session.clock.sleep(_RETRY_INTERVAL, at_least=_POLL)
    return False


async def _wait_for_deletion(session: BootContext, path: str, uid: str) -> bool:
    """Return whether the pod is deleted, or replaced by another of its name, within its grace period."""
    for _ in range(int(_GRACE / _RETRY_INTERVAL)):
        response = await _request(session, path)
        if response and response.status == HTTPStatus.NOT_FOUND:
            return True
        if response and response.status == HTTPStatus.OK and response.json()["metadata"]["uid"] != uid:
            return True
        await session.clock.sleep(_RETRY_INTERVAL, at_least=_POLL)
    return False


async def uncordon(session: BootContext) -> None:
    """Remove Talos's own cordon once the Node exists. Like Talos's NodeApplyController, retry until that succeeds.

    Any other cordon stays, including that of talosctl 1.15, which has the annotation ``talos.dev/client-cordoned``.
    """
    while True:
        if session.kubelet.joined and (node := await get_node(session)):
            if _CORDONED_ANNOTATION not in node["metadata"].get("annotations", {}):
                return
            if await _set_cordoned(session, cordoned=False):
                session.record(JournalEvent.UNCORDONED)
                return
        await session.clock.sleep(_RETRY_INTERVAL, at_least=_POLL)


def _is_cordoned(node: Mapping[str, Any]) -> bool:
    return bool(node["spec"].get("unschedulable"))


def _is_evictable(metadata: Mapping[str, Any]) -> bool:
    controllers = [owner["kind"] for owner in metadata.get("ownerReferences") or () if owner.get("controller")]
    mirrored = _MIRROR in (metadata.get("annotations") or {})
    return bool(controllers) and not mirrored and "DaemonSet" not in controllers


async def get_node(session: BootContext) -> dict[str, Any] | None:
    """Return the machine's Node, or None if no API server returns it."""
    response = await _request(session, f"/api/v1/nodes/{session.hostname}")
    return dict(response.json()) if response and response.status == 200 else None


async def _set_cordoned(session: BootContext, *, cordoned: bool) -> bool:
    value = "true" if cordoned else None
    patch = {"metadata": {"annotations": {_CORDONED_ANNOTATION: value}}, "spec": {"unschedulable": cordoned or None}}
    return await patch_node(session, patch)


async def patch_node(session: BootContext, patch: Mapping[str, Any]) -> bool:
    response = await _request(session, f"/api/v1/nodes/{session.hostname}", "PATCH", patch)
    return response is not None and response.status == 200


async def _request(session: BootContext, path: str, method: str = "GET", body: object = None) -> Response | None:
    for address, context in _servers(session):
        with suppress(OSError):
            return await send_request(address, KUBERNETES_API_PORT, context, path, method=method, body=body)
    return None


def _servers(session: BootContext) -> Iterator[tuple[str, ssl.SSLContext]]:
    for peer in session.control_planes():
        if has_route(session, peer):
            yield peer.address, _admin_context(peer.settings.kubernetes_ca, hour=time.time() // 3600)


@lru_cache(maxsize=8)
def _admin_context(authority: CertificateAuthority, hour: float) -> ssl.SSLContext:
    """Return an admin TLS context. Its certificate expires after a day, so each ``hour`` gets a new one."""
    pair = authority.issue("talos", [CLIENT_AUTH], organization="system:masters")
    return client_context(authority.crt, pair)
