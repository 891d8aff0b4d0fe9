"""What the control planes say should be in Kubernetes: asked until each of them says all of it."""

from collections.abc import Mapping, Sequence, Set
from dataclasses import dataclass, field

from talos_stacks.clients.kubernetes.objects import Object
from talos_stacks.clients.talos import TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.manifests import declared, name_of
from talos_stacks.clients.talos.polling import Patience, all_of, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.manifests.spec import Manifests
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.versions import read_version

_INVENTORY = 12
"""The last minor version of Talos without an inventory of what it has made."""
_HIDDEN = "a manifest whose name is a secret"


@dataclass(frozen=True)
class Listing:
    """The objects of each manifest by its name on the machines, secrets in them.

    ``prunes``: the Talos of all control planes keeps an inventory. ``staged`` are those that keep other manifests for
    their next boot. ``hidden`` are manifests whose names can be secrets.
    """

    manifests: Mapping[str, Sequence[Object]] = field(repr=False)
    prunes: bool
    staged: tuple[str, ...] = ()
    hidden: frozenset[str] = frozenset()

    def told(self, manifest: str) -> str:
        """Return how messages name a manifest."""
        return _HIDDEN if manifest in self.hidden else f"the manifest {name_of(manifest)}"


async def listing(manifests: Manifests, fleet: Fleet, patience: Patience) -> Listing:
    """Ask all control planes. What one of them lists is wanted; raises NotReady where one cannot say all of it."""
    asked = (_of(plane, manifests, fleet, patience) for plane in manifests.control_planes)
    found = await all_of(asked)
    return Listing(
        {name: objects for each in reversed(found) for name, objects in each.manifests.items()},
        all(each.prunes for each in found),
        tuple(name for each in found for name in each.staged),
        frozenset().union(*(each.hidden for each in found)),
    )


async def _of(plane: Machine, manifests: Manifests, fleet: Fleet, patience: Patience) -> Listing:
    async def look() -> Listing | Unmet:
        try:
            client = await fleet.client(plane)
            version, texts, listed = (
                await client.version(),
                await client.machine_configurations(),
                await client.manifests(),
            )
        except TalosError as error:
            return Unmet(error.message, error.cure, "it to list its manifests")
        runs = declared(texts.get("v1alpha1", ""))
        hidden = runs.manifests.keys() - manifests.names
        if lacking := _lacking(runs.manifests.keys(), hidden, {name_of(each) for each in listed}):
            cure = f"`talosctl -n {plane.address} dmesg` says why: an address must answer it, and be YAML"
            return Unmet(f"it does not have {lacking}", cure, "it to list its manifests")
        release = read_version(version.tag)
        staged = (plane.name,) if declared(texts.get("persistent", "")) not in (runs, declared("")) else ()
        prunes = release is not None and release.contract.after(_INVENTORY)
        return Listing(listed, prunes, staged, frozenset(each for each in listed if name_of(each) in hidden))

    return await until_met(plane, look, patience)


def _lacking(wanted: Set[str], hidden: Set[str], listed: Set[str]) -> str:
    """Name what a machine should list and does not: without it, what runs would count as no longer wanted."""
    if not listed:
        return ""  # Talos that is ready never lists none
    if missing := wanted - listed:
        return ", ".join(sorted(_HIDDEN if each in hidden else f"the manifest {each}" for each in missing))
    return "" if listed - wanted else "Talos's own manifests"
