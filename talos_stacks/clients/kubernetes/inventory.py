"""The objects that Talos has made in a cluster, from 1.13 on: the keys of a ConfigMap, as its own tools write them."""

from collections.abc import Iterable
from http import HTTPStatus

from talos_stacks.clients.kubernetes.client import Client, KubernetesError, unless_not_found
from talos_stacks.clients.kubernetes.objects import Object, Reference

NAME = "talos-bootstrap-manifests-inventory"
ANNOTATION = "config.k8s.io/owning-inventory"
"""Names the inventory that an object is in."""
_ALL = "/api/v1/namespaces/kube-system/configmaps"
_RBAC = "rbac.authorization.k8s.io"


def owner(found: Object) -> str:
    """Return the name of the inventory that an object says it is in, empty where it says none."""
    return str((found["metadata"].get("annotations") or {}).get(ANNOTATION, ""))


async def read(client: Client) -> set[Reference]:
    """Return what is in the inventory; nothing where there is none yet."""
    with unless_not_found():
        found = await client.get(f"{_ALL}/{NAME}")
        return set(map(_reference, found.get("data") or ()))
    return set()


async def write(client: Client, *, add: Iterable[Reference] = (), remove: Iterable[Reference] = ()) -> None:
    """Add and remove some, and leave all others as they are: machines write to it as well."""
    data = {_key(each): "" for each in add} | dict.fromkeys(map(_key, remove))
    if not data:
        return
    try:
        await client.merge(f"{_ALL}/{NAME}", {"data": data})
    except KubernetesError as error:
        if error.status != HTTPStatus.NOT_FOUND:
            raise
        added = {key: value for key, value in data.items() if value is not None}
        await client.post(_ALL, {"metadata": {"name": NAME}, "data": added})


def _key(reference: Reference) -> str:
    # A key of a ConfigMap has no colon, and only names of RBAC do.
    name = reference.name.replace(":", "__") if reference.group == _RBAC else reference.name
    return "_".join((reference.namespace, name, reference.group, reference.kind))


def _reference(key: str) -> Reference:
    namespace, _, rest = key.partition("_")
    name, group, kind = rest.rsplit("_", 2)
    return Reference(kind, namespace, name.replace("__", ":") if group == _RBAC else name, group)
