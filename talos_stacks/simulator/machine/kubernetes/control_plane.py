"""The real control plane components of a Talos node, and the objects that the node applies through them."""

import asyncio
import contextlib
import json
import ssl
from collections.abc import Callable, Iterable, Mapping
from pathlib import Path
from typing import override

from talos_stacks.clients.talos import https, tls
from talos_stacks.clients.talos.machine_config import tag
from talos_stacks.lifecycle.health.static_pods import SECRETS_VERSION
from talos_stacks.simulator.journal import JournalEvent
from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.child import ChildProcess
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.etcd_client import EtcdClient
from talos_stacks.simulator.machine.http import Response
from talos_stacks.simulator.machine.kubernetes import arguments
from talos_stacks.simulator.machine.kubernetes.arguments import ComponentFiles
from talos_stacks.simulator.machine.kubernetes.components import API_SERVER, ControlPlaneProcesses
from talos_stacks.simulator.machine.kubernetes.manifests import Object, manifests
from talos_stacks.simulator.machine.services.endpoints import admin_tls
from talos_stacks.simulator.machine.settings import Settings
from talos_stacks.simulator.machine.views import Container, MachineView, Pod
from talos_stacks.simulator.settings import is_enabled
from talos_stacks.simulator.tools.kubernetes import find_programs

_NAME = "k8s.ManifestApplyController"
_INVENTORY = "talos-bootstrap-manifests-inventory"
_CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
_FIRST_KINDS = ("Namespace", "CustomResourceDefinition")
_APPLY = "application/apply-patch+yaml"
_OK, _CREATED, _NOT_FOUND = 200, 201, 404

_FAULT = "budget-at-zero"
_STATEFUL_SETS = "/apis/apps/v1/namespaces/default/statefulsets"  # A drain rejects a pod without a controller.
_BUDGETS = "/apis/policy/v1/namespaces/default/poddisruptionbudgets"
_EXISTS, _GONE = (201, 409), (200, 404)

_COMPONENTS: Mapping[str, Callable[[BootContext, ComponentFiles], arguments.Arguments]] = {
    API_SERVER: arguments.api_server,
    "kube-controller-manager": arguments.controller_manager,
    "kube-scheduler": arguments.scheduler,
}
_PORTS = {"kube-controller-manager": 10257, "kube-scheduler": 10259}
_PROBE = tls.insecure_context()
_PROBE.set_alpn_protocols(["http/1.1"])
_PROBE_TIMEOUT = 2.0  # real seconds
_SECRETS = "/registry/secrets/"
"""Secrets are encrypted with a key from the machine secrets, which stay out of the lab. An API server that cannot
decrypt them never becomes ready."""
_WEBHOOKS = ("/registry/validatingwebhookconfigurations/", "/registry/mutatingwebhookconfigurations/")
"""Webhooks point to pods that do not really run, so they would reject every write from the lab's machines."""
_ONCE_WITHOUT_UID = (
    "/registry/minions/",
    "/registry/apiextensions.k8s.io/customresourcedefinitions/serviceaccounts.talos.dev",
)
"""What the mini API server of releases up to 0.10.0 stored without a UID. The kubelets and Talos create it again."""


class ManifestApplier:
    """Applies the manifests once for each configuration (Talos v1.13.9 controllers/k8s/manifest_apply.go)."""

    def __init__(self, session: BootContext, control_plane: ControlPlaneProcesses) -> None:
        self._session = session
        self._control_plane = control_plane
        self._applied: tuple[Settings, dict[str, list[Object]]] | None = None
        self._kinds: dict[str, dict[str, Object]] = {}

    async def reconcile(self) -> None:
        """Apply the manifests if the configuration has changed. The next call retries any failure."""
        session = self._session
        inputs = session.settings, dict(session.extra_manifests.loaded)
        if inputs == self._applied:
            return
        listed = manifests(session)
        session.controller_log.start(_NAME)
        self._kinds.clear()
        async with self._session.simulation.manifests_lock:
            inventory = await self._read_inventory() if self._keeps_inventory else {}
            objects = [_without_null_metadata(obj) for group in listed.values() for obj in group]
            results = [await self._create(obj, inventory) for obj in sorted(objects, key=_apply_order)]
            if self._keeps_inventory:
                body = {"metadata": {"name": _INVENTORY, "namespace": "kube-system"}, "data": inventory}
                await self._control_plane.call(f"{_CONFIG_MAPS}/{_INVENTORY}", "PUT", body)
        if errors := list(filter(None, results)):
            session.controller_log.fail(_NAME, errors)
        else:
            self._applied, session.extra_manifests.applied = inputs, list(listed)

    @property
    def _keeps_inventory(self) -> bool:
        return releases.minor(self._session.entry.version) >= releases.INVENTORY

    async def _read_inventory(self) -> dict[str, str]:
        response = await self._control_plane.call(f"{_CONFIG_MAPS}/{_INVENTORY}")
        if response and response.status == _OK:
            return response.json().get("data") or {}
        await self._control_plane.call(_CONFIG_MAPS, "POST", {"metadata": {"name": _INVENTORY}})
        return {}

    async def _create(self, obj: Object, inventory: dict[str, str]) -> str:
        """Create an object unless it exists or is in the inventory. Return the error, if any."""
        group, _, version = obj["apiVersion"].rpartition("/")
        root = f"/apis/{group}/{version}" if group else f"/api/{version}"
        kind = await self._discover(root, obj["kind"])
        name = obj["metadata"]["name"]
        title = f"{group}/{version}/{obj['kind']}/{name}"
        if kind is None:
            reason = f'no matches for kind "{obj["kind"]}" in version "{obj["apiVersion"]}"'
            return f"error creating mapping for object {title}: {reason}"
        namespace = obj["metadata"].get("namespace", "default") if kind["namespaced"] else ""
        encoded_name = name.replace(":", "__") if group.startswith("rbac") else name
        key = f"{namespace}_{encoded_name}_{group}_{obj['kind']}"
        if key in inventory:
            return ""
        path = f"{root}/{f'namespaces/{namespace}/' if namespace else ''}{kind['name']}"
        response = await self._control_plane.call(f"{path}/{name}")
        if response and response.status == _NOT_FOUND:
            response = await self._send(path, obj)
        if response is None or response.status not in (_OK, _CREATED):
            return f"error creating {title}: {response.json().get('message') if response else 'connection refused'}"
        inventory[key] = ""
        return ""

    async def _discover(self, root: str, kind: str) -> Object | None:
        """Return the discovery entry of a kind, or None if the API does not serve it yet."""
        if root not in self._kinds:
            response = await self._control_plane.call(root)
            resources = response.json()["resources"] if response and response.status == _OK else ()
            self._kinds[root] = {resource["kind"]: resource for resource in resources if "/" not in resource["name"]}
        return self._kinds[root].get(kind)

    async def _send(self, path: str, obj: Object) -> Response | None:
        if not self._keeps_inventory:
            return await self._control_plane.call(f"{path}?fieldManager=talos", "POST", obj)
        metadata = obj["metadata"]
        owner = {"annotations": {**metadata.get("annotations", {}), "config.k8s.io/owning-inventory": _INVENTORY}}
        body = {**obj, "metadata": {**metadata, **owner}}
        return await self._control_plane.call(f"{path}/{metadata['name']}?fieldManager=talos", "PATCH", body, _APPLY)


def _without_null_metadata(obj: Object) -> Object:
    """Return an object without the null metadata fields that many Helm charts render."""
    return {**obj, "metadata": {key: value for key, value in obj["metadata"].items() if value is not None}}


def _apply_order(obj: Object) -> int:
    return _FIRST_KINDS.index(obj["kind"]) if obj["kind"] in _FIRST_KINDS else len(_FIRST_KINDS)


async def _reconcile_blocking_pdbs(simulation: Simulation, control_plane: ControlPlaneProcesses) -> None:
    """Create the pod and budget for machines with the fault, and delete them for others. The next call retries."""
    for machine in simulation.machines.values():
        has_fault = machine.fault(_FAULT)
        is_blocked = machine.name in simulation.blocked_by_pdb
        if has_fault and not is_blocked and await _create_blocking_pdb(machine, control_plane):
            simulation.blocked_by_pdb.add(machine.name)
        elif not has_fault and is_blocked and await _delete_blocking_pdb(machine, control_plane):
            simulation.blocked_by_pdb.discard(machine.name)


async def _create_blocking_pdb(machine: MachineView, control_plane: ControlPlaneProcesses) -> bool:
    session, name = machine.session, _name(machine)
    if session is None or not session.kubelet.joined:
        return False
    metadata = {"name": name, "labels": {"app": name}}
    container = {"name": "held", "image": "registry.example.internal/held:1"}
    pod = {"metadata": metadata, "spec": {"nodeName": session.hostname, "containers": [container]}}
    selector = {"selector": {"matchLabels": {"app": name}}}
    responses = [
        await control_plane.call(path, "POST", {"metadata": metadata, "spec": selector | spec})
        for path, spec in ((_BUDGETS, {"minAvailable": 1}), (_STATEFUL_SETS, {"template": pod}))
    ]
    return all(response and response.status in _EXISTS for response in responses)


async def _delete_blocking_pdb(machine: MachineView, control_plane: ControlPlaneProcesses) -> bool:
    responses = [await control_plane.call(f"{path}/{_name(machine)}", "DELETE") for path in (_BUDGETS, _STATEFUL_SETS)]
    return all(response and response.status in _GONE for response in responses)


def _name(machine: MachineView) -> str:
    return f"held-{machine.name}"


class ControlPlane(ControlPlaneProcesses):
    """Runs the components from Talos's static pods. Their certificates and keys are deleted when they stop."""

    def __init__(self, session: BootContext, programs: Path) -> None:
        """``programs`` is the folder with the three binaries."""
        directory = session.machine.directory
        children = {name: ChildProcess(programs / name, directory / f"{name}.log") for name in _COMPONENTS}
        super().__init__(session.address, session.clock, children)
        self._session = session
        self._files = ComponentFiles(directory / "kubernetes-pki")
        self._secrets_version = ""
        self._containers: dict[str, Container] = {}
        self._applier = ManifestApplier(session, self)

    @property
    def containers(self) -> dict[str, Container]:
        for name, container in self._containers.items():
            container.running = self._children[name].alive
            container.ready = self.running if name == API_SERVER else container.ready
        return self._containers

    async def run(self) -> None:
        """Wait for etcd and the kubelet, as static pods do, then run the components until canceled."""
        session = self._session
        await session.static_pods.start()
        assert session.etcd  # noqa: S101 - etcd is healthy by now
        if session.machine.restored and not is_enabled("LAB_IMPORT") and await self._is_foreign(session.etcd.local()):
            session.record(JournalEvent.LEFT_OUT, objects=await _delete_unusable_objects(session.etcd.local()))
        session.machine.restored = False
        await self.supervise()

    async def _is_foreign(self, etcd: EtcdClient) -> bool:
        """Return whether the data lacks this cluster's bootstrap token, and so comes from other machine secrets."""
        token_id = str(self._session.settings.cluster.get("token", "")).partition(".")[0]
        return await etcd.get(f"{_SECRETS}kube-system/bootstrap-token-{token_id}") is None

    @override
    def close(self) -> None:
        super().close()
        self._files.remove()
        self._secrets_version = ""

    @override
    def arguments(self, name: str) -> Iterable[tuple[str, str]]:
        version = self._session.static_pods.polled[name].versions[SECRETS_VERSION]
        if version != self._secrets_version:
            self._write_files()
            self._secrets_version = version
        return _COMPONENTS[name](self._session, self._files)

    @override
    def desired_spec(self, name: str) -> Pod | None:
        return self._session.static_pods.polled.get(name)

    @override
    def started(self, name: str, spec: object) -> None:
        assert isinstance(spec, Pod)  # noqa: S101 - desired_spec returned it
        self._containers[name] = Container(spec, log=self._children[name].output)

    @override
    def stopping(self, name: str) -> None:
        """Record an API server restart, and forget the container of a disabled component."""
        if name == API_SERVER:
            self._session.record(JournalEvent.APISERVER_RESTART)
        if self.desired_spec(name) is None:
            del self._containers[name]

    @override
    def program(self, name: str) -> Path | None:
        """Return the binary for the pod's version, or None if that version is not built."""
        folder = find_programs(tag(self._session.static_pods.polled[name].image))
        return folder / name if folder else None

    @override
    def admin_tls(self) -> ssl.SSLContext:
        """Return an admin TLS context, which Talos can always issue because it has the CA key."""
        return admin_tls(self._session.settings)

    @override
    async def reconcile(self) -> None:
        """Apply the manifests of the current configuration and the objects of faults, and probe the components."""
        await self._applier.reconcile()
        await _reconcile_blocking_pdbs(self._session.simulation, self)
        for name, container in list(self.containers.items()):
            if name != API_SERVER and container.running and not container.ready:
                container.ready = await self._passes_startup_probe(name)
        if not self.running:
            self._session.record(JournalEvent.APISERVER_UP)

    async def _passes_startup_probe(self, name: str) -> bool:
        with contextlib.suppress(OSError, TimeoutError, ValueError):
            async with asyncio.timeout(_PROBE_TIMEOUT):
                return (await https.fetch(self.address, _PORTS[name], _PROBE, "/healthz")).status == 200
        return False

    def _write_files(self) -> None:
        session, settings = self._session, self._session.settings
        self._files.write(session)
        if settings.encryption and session.simulation.encrypts_at_rest:
            head = {"apiVersion": "apiserver.config.k8s.io/v1", "kind": "EncryptionConfiguration"}
            self._files.encrypt(json.dumps({**head, **settings.encryption}))


async def _delete_unusable_objects(etcd: EtcdClient) -> int:
    """Delete what the lab cannot use of a restored snapshot. Return the number of Secrets and webhooks among that.

    Raises EtcdError.
    """
    for prefix in _ONCE_WITHOUT_UID:
        for key, value in (await etcd.range(prefix)).items():
            if value.startswith(b"{") and not json.loads(value).get("metadata", {}).get("uid"):
                await etcd.delete(key)
    keys = [key for prefix in (_SECRETS, *_WEBHOOKS) for key in await etcd.range(prefix)]
    for key in keys:
        await etcd.delete(key)
    return len(keys)
