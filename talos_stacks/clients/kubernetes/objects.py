"""References to Kubernetes objects, API discovery to find their paths, and their events."""

import re
from collections.abc import AsyncIterator, Iterable, Iterator, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from typing import Any, override

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found

Object = Mapping[str, Any]
_CREATED_BY_KUBERNETES = frozenset((("ConfigMap", "kube-root-ca.crt"), ("ServiceAccount", "default")))
_TRANSIENT_KINDS = frozenset(("Endpoints", "Event", "Lease", "PodMetrics"))
"""Kinds that are derived from other objects, or rewritten constantly."""


@dataclass(frozen=True, order=True)
class Reference:
    """Identifies an object regardless of its API version. ``namespace`` is empty for a cluster-scoped object."""

    kind: str
    namespace: str
    name: str
    group: str = ""

    @override
    def __str__(self) -> str:
        """``ConfigMap default/hello``."""
        return f"{self.kind} {'/'.join(filter(None, (self.namespace, self.name)))}"


@dataclass(frozen=True)
class Resource:
    """An API resource. ``root`` is the path of its group and version."""

    root: str
    plural: str
    namespaced: bool

    def path(self, namespace: str = "", name: str = "") -> str:
        """Return the path of one object, of the list in a namespace, or of the list in all namespaces."""
        scope = f"/namespaces/{namespace}" if self.namespaced and namespace else ""
        return f"{self.root}{scope}/{self.plural}{f'/{name}' if name else ''}"


async def list_items(client: Client, path: str, page_size: int, **query: str) -> AsyncIterator[Object]:
    """Yield the objects of a list, and request each page only when it is needed. Raises KubernetesError."""
    query["limit"] = str(page_size)
    while True:
        page = await client.get(path, **query)
        for item in page["items"]:
            yield item
        query["continue"] = (page.get("metadata") or {}).get("continue", "")
        if not query["continue"]:
            return


class Objects:
    """Resolves kinds to API paths, and caches discovery. Methods raise KubernetesError."""

    def __init__(self, client: Client) -> None:
        self._client = client
        self._kinds: dict[str, dict[str, Resource]] = {}

    async def resource(self, group: str, kind: str, version: str = "") -> Resource | None:
        """Return the resource of a kind, or None. Without ``version``, use the first version that serves the kind."""
        for candidate in [version] if version else await self._versions(group):
            root = f"/apis/{group}/{candidate}" if group else f"/api/{candidate}"
            if kind not in self._kinds.get(root, {}):
                self._kinds[root] = await self._discover(root)
            if resource := self._kinds[root].get(kind):
                return resource
        return None

    async def locate(self, manifest: Object) -> tuple[Reference, Resource | None]:
        """Return a manifest's reference and its resource, which is None if the API server does not know the kind."""
        group, _, version = str(manifest.get("apiVersion", "")).rpartition("/")
        kind, metadata = str(manifest.get("kind", "")), manifest.get("metadata") or {}
        resource = await self.resource(group, kind, version)
        namespace = metadata.get("namespace") or "default"
        is_namespaced = resource.namespaced if resource else "namespace" in metadata
        return Reference(kind, namespace if is_namespaced else "", str(metadata.get("name", "")), group), resource

    async def get(self, path: str) -> Object | None:
        """Return an object, or None if it does not exist."""
        with unless_not_found():
            return await self._client.get(path)
        return None

    async def _versions(self, group: str) -> list[str]:
        if not group:
            return ["v1"]
        api_group = await self.get(f"/apis/{group}") or {}
        return [entry["version"] for entry in api_group.get("versions", ())]

    async def _discover(self, root: str) -> dict[str, Resource]:
        listed = (await self.get(root) or {}).get("resources", ())
        return {
            entry["kind"]: Resource(root, entry["name"], entry["namespaced"])
            for entry in listed
            if "/" not in entry["name"]
        }


_SANDBOX = re.compile(r'Failed to create pod sandbox: rpc error: .*? for sandbox "[0-9a-f]+": ')
"""What precedes the error of a CNI. It would fill all the room that a message has."""


async def last_warning(client: Client, obj: Object) -> str:
    """Return the reason and the message of the latest warning, or an empty string. Raises KubernetesError."""
    metadata = obj["metadata"]
    path = f"/api/v1/namespaces/{metadata.get('namespace', 'default')}/events"
    # The kubelet records the events of a static pod under its own UID, which the mirror pod has in this annotation.
    uid = (metadata.get("annotations") or {}).get("kubernetes.io/config.mirror") or metadata.get("uid")
    events = (await client.get(path, fieldSelector=f"involvedObject.uid={uid},type=Warning"))["items"]
    latest = max(events, key=lambda event: event.get("lastTimestamp") or event.get("eventTime") or "", default=None)
    return f"{latest.get('reason')}: {_SANDBOX.sub('', str(latest.get('message')))}" if latest else ""


_METRIC = re.compile(r"^apiserver_requested_deprecated_apis\{(?P<labels>[^}]*)\} +(?P<value>\S+)$", re.MULTILINE)
_LABEL = re.compile(r'(\w+)="([^"]*)"')


async def requested_removed_apis(client: Client, release: str) -> list[str]:
    """Return the APIs that ``release`` (such as 1.35) removes and that clients requested since the server started."""
    return sorted(set(_removed_apis(await client.text("/metrics"), release)))


async def stored_removed_resources(client: Client, resources: Iterable[str]) -> list[str]:
    """Return the resources, given as GROUP/VERSION/PLURAL, that still have objects."""
    in_use = []
    for resource in resources:
        with unless_not_found():
            if (await client.get(f"/apis/{resource}", limit="1"))["items"]:
                group, _, plural = resource.rpartition("/")
                in_use.append(f"{plural} of {group}")
    return in_use


def _removed_apis(metrics: str, release: str) -> Iterator[str]:
    for metric in _METRIC.finditer(metrics):
        labels = dict(_LABEL.findall(metric["labels"]))
        if labels.get("removed_release") == release and float(metric["value"]):
            group = "/".join(filter(None, (labels.get("group"), labels.get("version"))))
            yield f"{labels.get('resource', '')} of {group}"


async def find_contained_object(client: Client, parent: Object) -> str:
    """Name one object that would be deleted together with ``parent``, or return an empty string.

    Objects that are already being deleted are ignored, and so are those that have an owner, except for claims.
    """
    match parent["kind"]:
        case "Namespace":
            paths = _namespaced_lists(client, parent["metadata"]["name"])
        case "CustomResourceDefinition":
            paths = _custom_resource_lists(parent)
        case _:
            return ""
    try:
        async for kind, path in paths:
            for item in (await client.get(path)).get("items", ()):
                if _is_user_object(kind, item["metadata"]):
                    return f"{kind} {item['metadata']['name']}"
    except KubernetesError as error:
        if error.status in (None, HTTPStatus.TOO_MANY_REQUESTS):  # an API server that has just started sends 429
            raise
        return f"objects that cannot be listed ({error.reason or error.status})"
    return ""


async def _namespaced_lists(client: Client, namespace: str) -> AsyncIterator[tuple[str, str]]:
    groups = (await client.get("/apis"))["groups"]
    for root in ("/api/v1", *(f"/apis/{group['preferredVersion']['groupVersion']}" for group in groups)):
        for resource in (await client.get(root))["resources"]:
            if resource["namespaced"] and "list" in resource["verbs"] and resource["kind"] not in _TRANSIENT_KINDS:
                yield resource["kind"], f"{root}/namespaces/{namespace}/{resource['name']}"


async def _custom_resource_lists(definition: Object) -> AsyncIterator[tuple[str, str]]:
    spec = definition["spec"]
    for version in [entry["name"] for entry in spec["versions"] if entry["served"]][:1]:
        yield spec["names"]["kind"], f"/apis/{spec['group']}/{version}/{spec['names']['plural']}"


def _is_user_object(kind: str, metadata: Mapping[str, Any]) -> bool:
    is_builtin = (kind, metadata["name"]) in _CREATED_BY_KUBERNETES
    is_derived = metadata.get("ownerReferences") and kind != "PersistentVolumeClaim"
    return not (is_builtin or is_derived or metadata.get("deletionTimestamp"))


async def find_claim_owners(objects: Objects) -> dict[str, str]:
    """Return a claim's ``namespace/name`` for the UID of each object with which Kubernetes would delete that claim.

    Such owners are an operator's database, or a StatefulSet with ``whenDeleted: Delete``, and their own owners. A claim
    of a Pod does not count, because that ephemeral volume is lost with every new Pod. Raises KubernetesError.
    """
    owners: dict[str, str] = {}
    for claim in (await objects.get("/api/v1/persistentvolumeclaims") or {}).get("items", ()):
        metadata = claim["metadata"]
        namespace = metadata["namespace"]
        pending = [owner for owner in metadata.get("ownerReferences") or () if owner["kind"] != "Pod"]
        while pending:
            owner = pending.pop()
            if owner["uid"] not in owners:
                owners[owner["uid"]] = f"{namespace}/{metadata['name']}"
                pending += await _owners_of(objects, owner, namespace)
    return owners


async def _owners_of(objects: Objects, owner: Mapping[str, Any], namespace: str) -> list[Any]:
    resource = await objects.resource(owner["apiVersion"].rpartition("/")[0], owner["kind"])
    live = await objects.get(resource.path(namespace, owner["name"])) if resource else None
    return list(live["metadata"].get("ownerReferences") or ()) if live else []
