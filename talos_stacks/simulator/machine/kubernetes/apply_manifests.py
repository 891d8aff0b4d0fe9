"""Apply the bootstrap manifests as Talos does: create missing objects, and never update or delete one."""

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.context import BootContext
from talos_stacks.simulator.machine.http import Response
from talos_stacks.simulator.machine.kubernetes.components import ControlPlaneProcesses
from talos_stacks.simulator.machine.kubernetes.manifests import Object, manifests
from talos_stacks.simulator.machine.settings import Settings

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
        self._applied: Settings | None = None
        self._kinds: dict[str, dict[str, Object]] = {}

    async def reconcile(self) -> None:
        """Apply the manifests if the configuration has changed. The next call retries any failure."""
        settings = self._session.settings
        if settings is self._applied:
            return
        self._kinds.clear()
        async with self._session.simulation.manifests_lock:
            inventory = await self._read_inventory() if self._keeps_inventory else {}
            objects = [obj for group in manifests(self._session).values() for obj in group]
            results = [await self._create(obj, inventory) for obj in sorted(objects, key=_apply_order)]
            if self._keeps_inventory:
                body = {"metadata": {"name": _INVENTORY, "namespace": "kube-system"}, "data": inventory}
                await self._control_plane.call(f"{_CONFIG_MAPS}/{_INVENTORY}", "PUT", body)
        if all(results):
            self._applied = settings

    @property
    def _keeps_inventory(self) -> bool:
        return releases.minor(self._session.entry.version) >= releases.INVENTORY

    async def _read_inventory(self) -> dict[str, str]:
        response = await self._control_plane.call(f"{_CONFIG_MAPS}/{_INVENTORY}")
        if response and response.status == _OK:
            return response.json().get("data") or {}
        await self._control_plane.call(_CONFIG_MAPS, "POST", {"metadata": {"name": _INVENTORY}})
        return {}

    async def _create(self, obj: Object, inventory: dict[str, str]) -> bool:
        """Create an object unless it exists or is in the inventory. Return False on failure."""
        group, _, version = obj["apiVersion"].rpartition("/")
        root = f"/apis/{group}/{version}" if group else f"/api/{version}"
        kind = await self._discover(root, obj["kind"])
        if kind is None:
            return False
        name = obj["metadata"]["name"]
        namespace = obj["metadata"].get("namespace", "default") if kind["namespaced"] else ""
        encoded_name = name.replace(":", "__") if group.startswith("rbac") else name
        key = f"{namespace}_{encoded_name}_{group}_{obj['kind']}"
        if key in inventory:
            return True
        path = f"{root}/{f'namespaces/{namespace}/' if namespace else ''}{kind['name']}"
        response = await self._control_plane.call(f"{path}/{name}")
        if response and response.status == _NOT_FOUND:
            response = await self._send(path, obj)
        if response is None or response.status not in (_OK, _CREATED):
            return False
        inventory[key] = ""
        return True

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


def _apply_order(obj: Object) -> int:
    return _FIRST_KINDS.index(obj["kind"]) if obj["kind"] in _FIRST_KINDS else len(_FIRST_KINDS)
