"""Read the desired manifests from the control planes, without those that belong to the bootstrap only."""

import re
from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field, replace

from talos_stacks.clients.kubernetes import Client, ownership
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.machine_config import declared, describe_manifest, name_of
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.manifest_status import is_built_in, unloaded_manifests, without_url_secrets
from talos_stacks.lifecycle.health.polling import WaitOptions, all_of, poll_until
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.machinery.releases.talos_features import has_manifest_inventory, redacts_manifest_urls
from talos_stacks.machinery.releases.versions import parse_tag

_COUNTER = re.compile(r" \(\d+\)$")
"""What Talos appends to the name of a URL that differs from an earlier one only in its redacted parts."""


@dataclass(frozen=True)
class DesiredManifests:
    """The objects of each manifest, by resource ID. They may contain secrets.

    Attributes:
        prunes: All control planes run a Talos version that keeps an inventory.
        staged: The control planes that have different manifests staged for their next boot.
        shown: The manifest names that are no secrets.
    """

    manifests: Mapping[str, Sequence[Object]] = field(repr=False)
    prunes: bool
    staged: tuple[str, ...] = ()
    shown: frozenset[str] = frozenset()

    @property
    def inventory_name(self) -> str:
        """The name of Talos's inventory, or an empty string if Talos keeps none."""
        return ownership.TALOS_INVENTORY if self.prunes else ""

    @property
    def pruned_inventories(self) -> list[str]:
        """The inventories to prune. Secrets stay while manifests are staged, because the old workloads still run."""
        return [name for name in (self.inventory_name, "" if self.staged else ownership.SECRETS_INVENTORY) if name]

    def display_name(self, manifest: str) -> str:
        """Return a manifest's name for messages."""
        return describe_manifest(name_of(manifest), self.shown)


def secret_references(manifests: Manifests) -> set[Reference]:
    """Return the stack's Secrets. A sync neither prunes them, nor applies the copy that an older config has."""
    return {Reference("Secret", *key.split("/", 1)) for key in manifests.secrets}


async def read_desired_manifests(
    manifests: Manifests, client_pool: ClientPool, wait_options: WaitOptions
) -> DesiredManifests:
    """Return the union of all control planes' manifests. Raises NotReady if a list stays incomplete."""
    queries = (_query(node, manifests, client_pool, wait_options) for node in manifests.control_planes)
    listings = await all_of(queries)
    return DesiredManifests(
        {name: objects for result in reversed(listings) for name, objects in result.manifests.items()},
        all(result.prunes for result in listings),
        tuple(name for result in listings for name in result.staged),
        shown=frozenset().union(*(result.shown for result in listings)),
    )


async def _query(
    node: NodeRef, manifests: Manifests, client_pool: ClientPool, wait_options: WaitOptions
) -> DesiredManifests:
    async def probe() -> DesiredManifests | Unmet:
        try:
            client = await client_pool.client(node)
            if unloaded := await unloaded_manifests(client, manifests.names):
                seen = "; ".join(dict.fromkeys(unmet.seen for unmet in unloaded))
                return replace(unloaded[0], seen=seen, waiting_for="the node to load its manifests")
            version = await client.version()
            texts = await client.machine_configurations()
            listed = await client.manifests()
        except TalosError as error:
            return Unmet(error.message, error.hint, "the node to list its manifests")
        active = declared(texts.get("v1alpha1", ""))
        release = parse_tag(version.tag)
        names = frozenset(map(name_of, listed))
        if release is not None and redacts_manifest_urls(release):
            names = _with_declared_urls(names, active.manifests.keys())
        if absent := _missing_manifests(active.manifests.keys(), manifests.names, names):
            hint = f"see `talosctl -n {node.address} dmesg`; a manifest URL must be reachable and return YAML"
            return Unmet(f"missing {absent}", hint, "the node to list its manifests")
        staged = (node.name,) if declared(texts.get("persistent", "")) not in (active, declared("")) else ()
        prunes = release is not None and has_manifest_inventory(release)
        return DesiredManifests(listed, prunes, staged, shown=manifests.names | (names - active.manifests.keys()))

    return await poll_until(node, probe, wait_options)


def _with_declared_urls(listed: Set[str], declared_names: Set[str]) -> frozenset[str]:
    """Return the names with each redacted URL replaced by a declared one that it stands for."""
    unlisted, names = sorted(declared_names - listed), set(listed)
    for name in listed - declared_names:
        location = without_url_secrets(_COUNTER.sub("", name))
        if url := next((url for url in unlisted if without_url_secrets(url) == location), None):
            unlisted.remove(url)
            names = names - {name} | {url}
    return frozenset(names)


def _missing_manifests(expected: Set[str], shown: Set[str], listed: Set[str]) -> str:
    """Name the manifests that a node should list but does not. Their objects would otherwise be pruned."""
    if not listed:
        return ""  # a ready Talos always lists some; the caller handles an empty list
    if missing := expected - listed:
        return ", ".join(sorted(describe_manifest(name, shown) for name in missing))
    return "" if listed - expected else "Talos's built-in manifests"


_INVENTORIES = (ownership.TALOS_INVENTORY, ownership.SECRETS_INVENTORY)


@dataclass(frozen=True)
class Released:
    """The listed manifests without those of the bootstrap, and the objects of the latter, which are never pruned.

    An inventory still has these objects if they were deployed as ordinary manifests. It gets them again from a restored
    etcd snapshot, or from a control plane that runs an older config.
    """

    others: Mapping[str, Sequence[Object]]
    references: Set[Reference]
    inventoried: Set[Reference]
    """Those of ``references`` that must leave the inventories, which is all that no control plane lists anymore."""

    @classmethod
    async def read(cls, api: Client, spec: Manifests, listing: DesiredManifests) -> Released:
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
        entries = set[Reference]().union(*[await ownership.read_inventory(api, name) for name in _INVENTORIES])
        return cls(others, references | (listed - await locate(others)), unlisted & entries)

    async def leave_inventories(self, api: Client) -> None:
        """Drop the objects from the inventories, or else `talosctl upgrade-k8s` would delete them."""
        for name in _INVENTORIES if self.inventoried else ():
            await ownership.write_inventory(
                api, name, remove=self.inventoried & await ownership.read_inventory(api, name)
            )
