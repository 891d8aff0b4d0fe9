"""What Talos does with its manifests: it makes objects that are not there, and changes or deletes none."""

from typing import TYPE_CHECKING

from talos_stacks.simulator.machine import releases
from talos_stacks.simulator.machine.http import Answer
from talos_stacks.simulator.machine.kubernetes.manifests import Object, manifests

if TYPE_CHECKING:
    from talos_stacks.simulator.machine.boot_session import Session
    from talos_stacks.simulator.machine.kubernetes.control_plane import ControlPlane
    from talos_stacks.simulator.machine.settings import Settings

_INVENTORY = "talos-bootstrap-manifests-inventory"
_NOTES = "/api/v1/namespaces/kube-system/configmaps"
_FIRST = ("Namespace", "CustomResourceDefinition")
_APPLY = "application/apply-patch+yaml"
_THERE, _MADE, _MISSING = 200, 201, 404


class Making:
    """Owns which configuration a machine has gone through."""

    def __init__(self, session: "Session", plane: "ControlPlane") -> None:
        """Have made nothing yet."""
        self._session = session
        self._plane = plane
        self._done: Settings | None = None
        self._kinds: dict[str, dict[str, Object]] = {}

    async def look(self) -> None:
        """Go through the manifests of a new configuration; what fails is tried again at the next look."""
        settings = self._session.settings
        if settings is self._done:
            return
        self._kinds.clear()
        async with self._session.machine.world.manifests:
            notes = await self._notes() if self._notes_down else {}
            objects = [each for found in manifests(self._session).values() for each in found]
            made = [await self._make(each, notes) for each in sorted(objects, key=_stage)]
            if self._notes_down:
                body = {"metadata": {"name": _INVENTORY, "namespace": "kube-system"}, "data": notes}
                await self._plane.call(f"{_NOTES}/{_INVENTORY}", "PUT", body)
        if all(made):
            self._done = settings

    @property
    def _notes_down(self) -> bool:
        return releases.minor(self._session.entry.version) >= releases.INVENTORY

    async def _notes(self) -> dict[str, str]:
        found = await self._plane.call(f"{_NOTES}/{_INVENTORY}")
        if found and found.status == _THERE:
            return found.json().get("data") or {}
        await self._plane.call(_NOTES, "POST", {"metadata": {"name": _INVENTORY}})
        return {}

    async def _make(self, wanted: Object, notes: dict[str, str]) -> bool:
        """Make an object unless it is there or noted; false where that was not possible."""
        group, _, version = wanted["apiVersion"].rpartition("/")
        root = f"/apis/{group}/{version}" if group else f"/api/{version}"
        kind = await self._kind(root, wanted["kind"])
        if kind is None:
            return False
        name = wanted["metadata"]["name"]
        namespace = wanted["metadata"].get("namespace", "default") if kind["namespaced"] else ""
        coded = name.replace(":", "__") if group.startswith("rbac") else name
        note = f"{namespace}_{coded}_{group}_{wanted['kind']}"
        if note in notes:
            return True
        path = f"{root}/{f'namespaces/{namespace}/' if namespace else ''}{kind['name']}"
        there = await self._plane.call(f"{path}/{name}")
        if there and there.status == _MISSING:
            there = await self._sent(path, wanted)
        if there is None or there.status not in (_THERE, _MADE):
            return False
        notes[note] = ""
        return True

    async def _kind(self, root: str, kind: str) -> Object | None:
        """What the API says of a kind; None where it has none yet."""
        if root not in self._kinds:
            found = await self._plane.call(root)
            listed = found.json()["resources"] if found and found.status == _THERE else ()
            self._kinds[root] = {each["kind"]: each for each in listed if "/" not in each["name"]}
        return self._kinds[root].get(kind)

    async def _sent(self, path: str, wanted: Object) -> Answer | None:
        if not self._notes_down:
            return await self._plane.call(f"{path}?fieldManager=talos", "POST", wanted)
        metadata = wanted["metadata"]
        owner = {"annotations": {**metadata.get("annotations", {}), "config.k8s.io/owning-inventory": _INVENTORY}}
        body = {**wanted, "metadata": {**metadata, **owner}}
        return await self._plane.call(f"{path}/{metadata['name']}?fieldManager=talos", "PATCH", body, _APPLY)


def _stage(wanted: Object) -> int:
    return _FIRST.index(wanted["kind"]) if wanted["kind"] in _FIRST else len(_FIRST)
