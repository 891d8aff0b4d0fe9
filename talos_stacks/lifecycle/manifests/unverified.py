"""Record the workloads of the manifests that nobody has seen healthy since they were created or changed.

A ConfigMap has a key for every workload. The healthy ones are in it too, because Talos creates a new workload before
the sync does, so only a missing key shows that it is new. All functions raise KubernetesError.
"""

from collections.abc import Collection, Container, Iterable, Mapping

from talos_stacks.clients.kubernetes import Client, controllers, nodes
from talos_stacks.clients.kubernetes.config_maps import merge_data, read_data
from talos_stacks.clients.kubernetes.controllers import Controllers, Pending
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.kubernetes.ownership import external_owner, key_of, reference_of

NAME = "talos-stacks-manifest-workloads"
_UNVERIFIED, _VERIFIED = "unverified", "verified"
Rollouts = Mapping[Reference, Pending | None]
"""The workload of each open entry as it is now. None means that it is healthy."""


async def record(
    api: Client, workloads: Iterable[Reference], changed: Container[Reference], *, settled: Container[Reference] = ()
) -> None:
    """Open an entry for each of the ``workloads`` that is new or ``changed``.

    In a cluster that has no record yet, all are new except those in ``settled``.
    """
    stored = await read_data(api, NAME)
    values = {}
    for reference in workloads:
        default = _VERIFIED if not stored and reference in settled else _UNVERIFIED
        values[key_of(reference)] = _UNVERIFIED if reference in changed else stored.get(key_of(reference), default)
    await _write(api, {key: value for key, value in values.items() if stored.get(key) != value})


async def forget_all_but(api: Client, kept: Container[Reference]) -> None:
    """Drop the workloads that the user has removed from the manifests."""
    await _write(api, {key: None for key in await read_data(api, NAME) if reference_of(key) not in kept})


async def observe(api: Client) -> Rollouts:
    """Read the workloads of the open entries, and change nothing."""
    entries = sorted(reference_of(key) for key, value in (await read_data(api, NAME)).items() if value == _UNVERIFIED)
    listed = list(await nodes.nodes(api)) if entries else []
    observed = {}
    for reference in entries:
        controller = await Controllers(api).get(reference)
        if controller is None or external_owner(controller.found):
            continue  # The user has deleted it, or has handed it over. The entry applies again if it comes back.
        is_rolling = controllers.has_rolling_update(controller.found)
        observed[reference] = await controllers.read_pending(api, controller.found, listed) if is_rolling else None
    return observed


async def verify(api: Client) -> dict[Reference, Pending]:
    """Close the entries whose workloads are healthy now, and return the others."""
    observed = await observe(api)
    await _write(api, {key_of(reference): _VERIFIED for reference, pending in observed.items() if pending is None})
    return {reference: pending for reference, pending in observed.items() if pending}


def find_due(observed: Rollouts, held: Collection[str]) -> dict[Reference, str]:
    """Return why rollouts that must finish now have not. A hold is the user's word that a dead node stays so."""
    due = {}
    for reference, pending in observed.items():
        if pending is None or pending.is_excused:
            continue
        if not (pending.dead_nodes and set(pending.dead_nodes) <= set(held)):
            due[reference] = pending.reason
    return due


async def _write(api: Client, data: Mapping[str, str | None]) -> None:
    if data:
        await merge_data(api, NAME, data)
