"""The inventory of objects that Talos 1.13 and later has applied: the keys of a ConfigMap, in talosctl's format."""

from collections.abc import Iterable, Set

from talos_stacks.clients.kubernetes.client import Client
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data
from talos_stacks.clients.kubernetes.objects import Object, Reference

NAME = "talos-bootstrap-manifests-inventory"
SECRETS = "talos-stacks-secrets-inventory"
"""A second inventory in the same format, of the Secrets that talos-stacks writes itself."""
ANNOTATION = "config.k8s.io/owning-inventory"
"""The annotation that names an object's inventory."""
_RBAC = "rbac.authorization.k8s.io"


def owner(live: Object) -> str:
    """Return the inventory that an object is annotated with, or an empty string."""
    return str((live["metadata"].get("annotations") or {}).get(ANNOTATION, ""))


async def read(client: Client, name: str = NAME) -> set[Reference]:
    """Return the inventory's entries; an empty set if it does not exist yet."""
    return set(map(reference_of, await read_data(client, name)))


async def write(
    client: Client, name: str = NAME, *, add: Iterable[Reference] = (), remove: Iterable[Reference] = ()
) -> None:
    """Add and remove entries without touching the others, because the control planes also write to the inventory."""
    data = {key_of(reference): "" for reference in add} | dict.fromkeys(map(key_of, remove))
    if data:
        await merge_data(client, name, data)


async def move(client: Client, references: Set[Reference], *, source: str, target: str) -> None:
    """Make sure that ``target`` has these entries, and then that ``source`` does not."""
    await write(client, target, add=references - await read(client, target))
    await write(client, source, remove=references & await read(client, source))


def key_of(reference: Reference) -> str:
    """Return an object's key in a ConfigMap. Such a key cannot contain a colon, and only RBAC names can."""
    name = reference.name.replace(":", "__") if reference.group == _RBAC else reference.name
    return "_".join((reference.namespace, name, reference.group, reference.kind))


def reference_of(key: str) -> Reference:
    """Return the object that a key stands for."""
    namespace, _, rest = key.partition("_")
    name, group, kind = rest.rsplit("_", 2)
    return Reference(kind, namespace, name.replace("__", ":") if group == _RBAC else name, group)
