"""Bringing one object after the other to what its manifest says, as far as nobody else keeps it."""

import base64
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any

from talos_stacks.clients.kubernetes import Client, KubernetesError, inventory, managers
from talos_stacks.clients.kubernetes.gitops import keeper
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference, Resource
from talos_stacks.lifecycle.manifests.errors import passes, why

_STAGES = {"Namespace": 0, "CustomResourceDefinition": 1, "ConfigMap": 2, "Secret": 2, "ServiceAccount": 2}
"""What others need goes first."""
_LAST = 3
_REPLICAS = ".spec.replicas"
"""Belongs to whoever scales: an autoscaler, or `kubectl scale`."""


@dataclass(frozen=True)
class Wanted:
    """An object of a manifest, and where the API has its kind; None where it does not know it."""

    manifest: str
    reference: Reference
    resource: Resource | None
    object: Object = field(repr=False)


@dataclass
class Outcome:
    """What came of each object. ``live`` has those that are as they should be, by reference."""

    changed: dict[Reference, str] = field(default_factory=dict)
    waiting: dict[Reference, str] = field(default_factory=dict)
    refused: dict[Reference, str] = field(default_factory=dict)
    kept: dict[Reference, str] = field(default_factory=dict)
    """Who keeps an object that is left as it is."""
    live: dict[Reference, tuple[str, Object]] = field(default_factory=dict)
    """The path and the object."""


class Applying:
    """Speaks to one API server. A dry run changes nothing, and finds out what would change."""

    def __init__(self, client: Client, *, inventoried: bool, dry_run: bool = False) -> None:
        """Ask nothing yet; ``inventoried`` objects say which inventory they are in."""
        self.objects = Objects(client)
        self._client = client
        self._inventoried = inventoried
        self._dry_run = dry_run

    async def wanted(self, manifests: Mapping[str, Sequence[Object]]) -> dict[Reference, Wanted]:
        """Find the place of every object, in the order of the work; of one that is there twice, the last counts."""
        found: dict[Reference, Wanted] = {}
        for manifest, listed in manifests.items():
            for each in listed:
                reference, resource = await self.objects.place(each)
                found[reference] = Wanted(manifest, reference, resource, each)
        return dict(sorted(found.items(), key=lambda pair: _STAGES.get(pair[0].kind, _LAST)))

    async def run(self, wanted: Mapping[Reference, Wanted]) -> Outcome:
        """Apply them all; raises KubernetesError where the API server is away."""
        outcome = Outcome()
        coming = {
            _defined(each.object) for each in wanted.values() if each.reference.kind == "CustomResourceDefinition"
        }
        for reference, each in wanted.items():
            resource = each.resource or (await self.objects.place(each.object))[1]
            if resource is None:
                told = outcome.waiting if (reference.group, reference.kind) in coming else outcome.refused
                told[reference] = f"Kubernetes knows no {reference.kind} of {each.object.get('apiVersion')}"
                continue
            try:
                await self._one(each, resource, outcome)
            except KubernetesError as error:
                if error.status is None:
                    raise
                (outcome.waiting if passes(error) else outcome.refused)[reference] = why(error)
        return outcome

    async def _one(self, wanted: Wanted, resource: Resource, outcome: Outcome) -> None:
        reference = wanted.reference
        path = resource.path(reference.namespace, reference.name)
        before = await self.objects.get(path)
        if before and (other := keeper(before)):
            outcome.kept[reference] = other
            return
        ready = self._ready(wanted, resource)
        try:
            await self._unite(path, before)
            live = await self._applied(path, ready)
            if await self._unite(path, live):  # an object that said no managers says them only now
                live = await self._applied(path, ready)
        except _KeptError as kept:
            outcome.kept[reference] = kept.by
            return
        outcome.live[reference] = (path, live)
        if before is None or _content(before) != _content(live):
            outcome.changed[reference] = "is missing" if before is None else "differs"

    def _ready(self, wanted: Wanted, resource: Resource) -> dict[str, Any]:
        """Return the object as it is sent: in its namespace, and in the inventory."""
        metadata = {key: value for key, value in wanted.object["metadata"].items() if value is not None}
        metadata.pop("namespace", None)
        if resource.namespaced:
            metadata["namespace"] = wanted.reference.namespace
        if self._inventoried:
            metadata["annotations"] = {**metadata.get("annotations", {}), inventory.ANNOTATION: inventory.NAME}
        return _encoded({**wanted.object, "metadata": metadata})

    async def _unite(self, path: str, live: Object | None) -> bool:
        """Count what Talos wrote by updates as applied; return whether there was any."""
        entries = None if live is None or self._dry_run else managers.united(live)
        if live is None or entries is None:
            return False
        # With its version: what somebody writes meanwhile is looked at anew.
        metadata = {"managedFields": entries, "resourceVersion": live["metadata"]["resourceVersion"]}
        await self._client.merge(path, {"metadata": metadata})
        return True

    async def _applied(self, path: str, wanted: dict[str, Any]) -> Object:
        """Apply an object without what belongs to others; raises _KeptError where they have more than replicas."""
        try:
            return await self._client.apply(path, wanted, managers.TALOS, dry_run=self._dry_run)
        except KubernetesError as error:
            found = managers.conflicts(error)
            if error.status != HTTPStatus.CONFLICT or not found:
                raise
            others = {name: fields for name, fields in found.items() if not managers.is_talos(name)}
        if not others:
            return await self._client.apply(path, wanted, managers.TALOS, force=True, dry_run=self._dry_run)
        if {each for fields in others.values() for each in fields} != {_REPLICAS}:
            raise _KeptError(", ".join(sorted(others)))
        spec = {key: value for key, value in wanted["spec"].items() if key != "replicas"}
        return await self._applied(path, {**wanted, "spec": spec})


class _KeptError(Exception):
    """Somebody else has fields that would change."""

    def __init__(self, by: str) -> None:
        super().__init__(by)
        self.by = by


def _defined(definition: Object) -> tuple[str, str]:
    spec = definition["spec"]
    return spec["group"], spec["names"]["kind"]


def _encoded(wanted: dict[str, Any]) -> dict[str, Any]:
    """A Secret with its texts as data: Kubernetes forgets who wrote a text, and would keep one that is taken out."""
    if wanted.get("kind") != "Secret" or not wanted.get("stringData"):
        return wanted
    texts = {key: base64.b64encode(str(value).encode()).decode() for key, value in wanted["stringData"].items()}
    rest = {key: value for key, value in wanted.items() if key != "stringData"}
    return {**rest, "data": {**(wanted.get("data") or {}), **texts}}


def _content(found: Object) -> dict[str, Any]:
    """An object without what counts its changes, and without the note of its inventory."""
    counts = ("annotations", "generation", "managedFields", "resourceVersion")
    metadata = {key: value for key, value in found["metadata"].items() if key not in counts}
    annotations = found["metadata"].get("annotations") or {}
    metadata["annotations"] = {key: value for key, value in annotations.items() if key != inventory.ANNOTATION}
    return {key: value for key, value in found.items() if key not in ("metadata", "status")} | {"metadata": metadata}
