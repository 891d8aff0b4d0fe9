"""Apply the bootstrap manifests as Talos does: create missing objects, and never update or delete one.

Source: Talos v1.13.9 controllers/k8s/manifest_apply.go.
"""

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.http import Response
from talos_stacks.simulator.machine.kubernetes.components import ControlPlaneProcesses
from talos_stacks.simulator.machine.kubernetes.manifests import Object, manifests
from talos_stacks.simulator.machine.settings import Settings

_NAME = "k8s.ManifestApplyController"
_INVENTORY = "talos-bootstrap-manifests-inventory"
_CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
_FIRST_KINDS = ("Namespace", "CustomResourceDefinition")
_APPLY = "application/apply-patch+yaml"
_OK, _CREATED, _NOT_FOUND = 200, 201, 404


class ManifestApplier:
    """Applies the manifests once for each configuration of a machine."""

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
