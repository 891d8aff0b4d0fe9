"""The objects of the mini API server other than Nodes, such as bootstrap tokens, stored in the real etcd."""

import base64
import json
import uuid
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.etcd_client import EtcdClient, EtcdError
from talos_stacks.simulator.machine.kubernetes.manifests import bootstrap_manifests
from talos_stacks.simulator.machine.mini_apiserver import operators

_ROLE = "node-role.kubernetes.io/"
_COLUMNS = ("Name", "Status", "Roles", "Age", "Version")
_WIDE = ("Internal-IP", "External-IP", "OS-Image", "Kernel-Version", "Container-Runtime")
"""Shown with ``-o wide`` only."""
_AGES = ((timedelta(days=1), "d"), (timedelta(hours=1), "h"), (timedelta(minutes=1), "m"))

Object = dict[str, Any]

_NAMESPACE = "kube-system"


def is_table_requested(headers: Mapping[str, str]) -> bool:
    return "as=Table" in headers.get("accept", "")


def nodes_table(nodes: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    columns = [(name, 0) for name in _COLUMNS] + [(name, 1) for name in _WIDE]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": {},
        "columnDefinitions": [
            {"name": name, "type": "string", "format": "name" if name == "Name" else "", "priority": priority}
            for name, priority in columns
        ],
        "rows": [{"cells": _cells(node), "object": _partial(node)} for node in nodes],
    }


def _timestamp() -> str:
    """Return the current time in Kubernetes's format. It is real time, like the clock that kubectl uses for ages."""
    return f"{datetime.now(UTC):%Y-%m-%dT%H:%M:%SZ}"


def _cells(node: Mapping[str, Any]) -> list[str]:
    metadata, status, info = node["metadata"], node["status"], node["status"].get("nodeInfo", {})
    return [
        metadata["name"],
        _status(node),
        ",".join(sorted(label.removeprefix(_ROLE) for label in metadata["labels"] if label.startswith(_ROLE)))
        or "<none>",
        _age(metadata.get("creationTimestamp")),
        info.get("kubeletVersion", "<unknown>"),
        next((entry["address"] for entry in status["addresses"] if entry["type"] == "InternalIP"), "<none>"),
        "<none>",
        info.get("osImage", "<unknown>"),
        "<unknown>",
        "<unknown>",
    ]


def _status(node: Mapping[str, Any]) -> str:
    ready = next((entry["status"] for entry in node["status"]["conditions"] if entry["type"] == "Ready"), "Unknown")
    cordoned = ",SchedulingDisabled" if node["spec"].get("unschedulable") else ""
    return ("Ready" if ready == "True" else "NotReady") + cordoned


def _age(created: str | None) -> str:
    if not created:
        return "<unknown>"
    age = datetime.now(UTC) - datetime.fromisoformat(created)
    return next((f"{age // unit}{letter}" for unit, letter in _AGES if age >= 2 * unit), f"{int(age.total_seconds())}s")


def _partial(node: Mapping[str, Any]) -> dict[str, Any]:
    return {"kind": "PartialObjectMetadata", "apiVersion": "meta.k8s.io/v1", "metadata": node["metadata"]}


@dataclass(frozen=True)
class Kind:
    """A kind of object that is stored as it is sent, without validation, defaults or field managers."""

    api_version: str
    name: str
    namespaced: bool = True

    @property
    def group(self) -> str:
        """The API group, which is empty for the core group."""
        return self.api_version.rpartition("/")[0]

    @property
    def plural(self) -> str:
        """The name of the resource in paths and RBAC rules."""
        return f"{self.name.lower()}s"

    @property
    def root(self) -> str:
        return f"/{'apis' if self.group else 'api'}/{self.api_version}"


NAMESPACE, SECRET = Kind("v1", "Namespace", namespaced=False), Kind("v1", "Secret")
ROLE, ROLE_BINDING = (Kind("rbac.authorization.k8s.io/v1", name) for name in ("Role", "RoleBinding"))
CLUSTER_ROLE_BINDING = Kind(ROLE.api_version, "ClusterRoleBinding", namespaced=False)
CONFIG_MAP = Kind("v1", "ConfigMap")
_BUILT_IN = (NAMESPACE, SECRET, CONFIG_MAP, ROLE, ROLE_BINDING, CLUSTER_ROLE_BINDING)
DAEMON_SET = Kind("apps/v1", "DaemonSet")
_TALOS_ACCOUNT = Kind("talos.dev/v1alpha1", "ServiceAccount")
_DEFINITION = "/lab/serviceaccounts.talos.dev"
"""Marks that Talos has defined its kind. A real API server that gets this data would decode a key below /registry."""
_SYSTEM_NAMESPACES = ("default", "kube-node-lease", "kube-public", "kube-system")


class Objects:
    """Reads and writes objects through the local etcd member. Any access can raise EtcdError."""

    def __init__(
        self, session: BootContext, liveness: Callable[[], Awaitable[Mapping[str, bool]]] | None = None
    ) -> None:
        """``liveness`` returns whether each Node is alive. Without it, DaemonSets have no status."""
        self._session, self._liveness = session, liveness

    @property
    def has_workloads(self) -> bool:
        """Whether the lab simulates the system of a health check preset."""
        return bool(self._session.simulation.storage.layout().systems)

    async def kinds(self) -> tuple[Kind, ...]:
        """Return the served kinds. Talos defines its own once ``kubernetesTalosAPIAccess`` is on, and leaves it."""
        etcd = local_etcd(self._session)
        is_defined = await etcd.get(_DEFINITION) is not None
        if not is_defined and self._session.settings.talos_api_access is not None:
            await etcd.put(_DEFINITION, b"{}")
            is_defined = True
        systems = self._session.simulation.storage.layout().systems
        simulated = (Kind(*key) for key, (system, _) in operators.KINDS.items() if system in systems)
        return (*_BUILT_IN, *([_TALOS_ACCOUNT] if is_defined else ()), *([DAEMON_SET] if systems else ()), *simulated)

    @property
    def simulated(self) -> operators.Operators:
        simulation = self._session.simulation
        return operators.Operators(simulation.storage, simulation.clock.now())

    async def get(self, kind: Kind, namespace: str, name: str) -> Object | None:
        if (kind.api_version, kind.name) in operators.KINDS:
            return next((obj for obj in await self.list_all(kind, namespace) if obj["metadata"]["name"] == name), None)
        if kind == NAMESPACE:
            await self.ensure_system_namespaces()
        stored = await local_etcd(self._session).get(_prefix(kind, namespace) + name)
        return await self._load(kind, stored) if stored else None

    async def list_all(self, kind: Kind, namespace: str) -> list[Object]:
        """Return the objects in a namespace, or in all of them if ``namespace`` is empty."""
        if (kind.api_version, kind.name) in operators.KINDS:
            simulated = self.simulated.objects(kind.api_version, kind.name)
            return [obj for obj in simulated if namespace in ("", obj["metadata"]["namespace"])]
        if kind == NAMESPACE:
            await self.ensure_system_namespaces()
        stored = await local_etcd(self._session).range(_prefix(kind, namespace))
        return [await self._load(kind, value) for value in stored.values()]

    async def ensure_system_namespaces(self) -> None:
        """Create the missing ones. The UID of kube-system identifies a cluster, also in its snapshots."""
        prefix = _prefix(NAMESPACE, "")
        stored = await local_etcd(self._session).range(prefix)
        for name in _SYSTEM_NAMESPACES:
            if prefix + name not in stored:
                await self.write(NAMESPACE, "", name, lambda before: before or {"metadata": {}})

    async def _load(self, kind: Kind, stored: bytes) -> Object:
        obj: Object = json.loads(stored)
        if kind == DAEMON_SET and self._liveness:
            simulation = self._session.simulation
            rollout = simulation.daemon_sets[obj["metadata"]["uid"]]
            obj["status"] = rollout.advance(obj, await self._liveness(), simulation.clock.now())
        return obj

    async def write(self, kind: Kind, namespace: str, name: str, change: Callable[[Object], Mapping[str, Any]]) -> None:
        """Replace an object atomically. ``change`` gets the current one, which is empty if there is none."""

        def replace(stored: bytes | None) -> bytes:
            before = json.loads(stored) if stored else {}
            return json.dumps(as_stored(kind, namespace, name, before, change(before))).encode()

        await local_etcd(self._session).update(_prefix(kind, namespace) + name, replace)

    async def delete(self, kind: Kind, obj: Object) -> None:
        """Delete an object. Its dependents and the content of a Namespace are gone at once, unlike in Kubernetes."""
        name, namespace = obj["metadata"]["name"], obj["metadata"].get("namespace", "")
        await local_etcd(self._session).delete(_prefix(kind, namespace) + name)
        for inner_kind in (inner for inner in await self.kinds() if inner.namespaced):
            for item in await self.list_all(inner_kind, namespace or name):
                owners = [owner["uid"] for owner in item["metadata"].get("ownerReferences", ())]
                if kind == NAMESPACE or owners == [obj["metadata"].get("uid")]:
                    await self.delete(inner_kind, item)


def as_stored(kind: Kind, namespace: str, name: str, before: Object, after: Mapping[str, Any]) -> Object:
    """Return an object with the fields that the server sets. ``before`` is empty for a new one.

    A rehearsal can restore these objects for a real API server, which cannot update one that has no UID.
    """
    identity = before.get("metadata") or {"uid": str(uuid.uuid4()), "creationTimestamp": _timestamp()}
    metadata = {**after["metadata"], **{key: identity.get(key) for key in ("uid", "creationTimestamp")}}
    metadata |= {"name": name, **({"namespace": namespace} if namespace else {})}
    if kind == DAEMON_SET:
        metadata["generation"] = identity.get("generation", 0) + (after["spec"] != before.get("spec"))
    return {**after, "apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata}


def local_etcd(session: BootContext) -> EtcdClient:
    """Return a client of the node's own etcd member. Raises EtcdError."""
    if session.etcd is None:
        raise EtcdError("etcd does not run")
    return session.etcd.local()


def merge_patch(old: Any, patch: Any) -> Any:
    if not isinstance(patch, dict):
        return patch
    old = old if isinstance(old, dict) else {}
    merged = {**old, **{key: merge_patch(old.get(key), value) for key, value in patch.items()}}
    return {key: value for key, value in merged.items() if value is not None}


def _prefix(kind: Kind, namespace: str) -> str:
    group = f"{kind.group}/" if kind == _TALOS_ACCOUNT else ""
    return f"/registry/{group}{kind.plural}/{f'{namespace}/' if namespace else ''}"


class Tokens:
    """Creates and checks bootstrap tokens. Any access can raise EtcdError."""

    def __init__(self, session: BootContext, objects: Objects) -> None:
        self._session = session
        self._objects = objects

    async def ensure_secret(self) -> None:
        """Create the Secret for the configured token if it is missing, as Talos does."""
        (token,) = bootstrap_manifests(self._session)["00-kubelet-bootstrapping-token"]
        name = token["metadata"]["name"]
        if await self.get(name) is None:
            data = {key: base64.b64encode(value.encode()).decode() for key, value in token["stringData"].items()}
            await self.put(name, {**token, "data": data})

    async def get(self, name: str) -> dict[str, Any] | None:
        return await self._objects.get(SECRET, _NAMESPACE, name)

    async def put(self, name: str, secret: Mapping[str, Any]) -> None:
        await self._objects.write(SECRET, _NAMESPACE, name, lambda _: {"metadata": {}, **secret})

    async def delete(self, name: str) -> None:
        if secret := await self.get(name):
            await self._objects.delete(SECRET, secret)

    async def is_valid(self, token: str) -> bool:
        token_id, _, secret = token.partition(".")
        stored = await self.get(f"bootstrap-token-{token_id}")
        return stored is not None and base64.b64decode(stored["data"]["token-secret"]).decode() == secret
