"""Keep a sync away from the manifests that belong to the bootstrap only.

An inventory still has their objects if they were deployed as ordinary manifests. It gets them again from a restored
etcd snapshot, or from a control plane that runs an older config.
"""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass

from talos_stacks.clients.kubernetes import Client, inventory
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.talos.manifests import name_of
from talos_stacks.lifecycle.health.manifest_status import is_built_in
from talos_stacks.lifecycle.manifests.desired import DesiredManifests, secret_references
from talos_stacks.lifecycle.manifests.spec import Manifests

_INVENTORIES = (inventory.NAME, inventory.SECRETS)


@dataclass(frozen=True)
class Released:
    """The listed manifests without those of the bootstrap, and the objects of the latter, which are never pruned."""

    others: Mapping[str, Sequence[Object]]
    references: Set[Reference]
    inventoried: Set[Reference]
    """Those of ``references`` that must leave the inventories, which is all that no control plane lists anymore."""

    @classmethod
    async def read(cls, api: Client, spec: Manifests, listing: DesiredManifests) -> "Released":
        """Compare the bootstrap's manifests with the listed ones and with the inventories. Raises KubernetesError."""
        released = spec.released_objects
        if not released:
            return cls(listing.manifests, set(), set())
        objects = Objects(api)

        async def locate(manifests: Mapping[str, Sequence[Object]]) -> set[Reference]:
            return {(await objects.locate(item))[0] for items in manifests.values() for item in items}

        others = {
            key: items for key, items in listing.manifests.items() if is_built_in(key) or name_of(key) not in released
        }
        references, listed = await locate(released), await locate(listing.manifests)
        # While a control plane lists an object, only its entry in the inventory keeps Talos from creating it again.
        unlisted = references - listed - secret_references(spec)
        entries = set[Reference]().union(*[await inventory.read(api, name) for name in _INVENTORIES])
        return cls(others, references | (listed - await locate(others)), unlisted & entries)

    async def leave_inventories(self, api: Client) -> None:
        """Drop the objects from the inventories, or else `talosctl upgrade-k8s` would delete them."""
        for name in _INVENTORIES if self.inventoried else ():
            await inventory.write(api, name, remove=self.inventoried & await inventory.read(api, name))
