"""Write the stack's Secrets, which are in no machine config. The sync of the manifests prunes them.

They have an inventory of their own, because `talosctl upgrade-k8s` deletes what is in Talos's inventory and in no
manifest. It stops at an object that is annotated with another inventory (go-kubernetes, ssa/apply.go).
"""

import json
from collections import defaultdict
from collections.abc import Collection

from talos_stacks.clients.kubernetes import Client, ownership
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.machine_config import name_of
from talos_stacks.clients.talos.pool import ClientPool, has_talos
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import Report, WaitOptions
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.manifests.desired import DesiredManifests, read_desired_manifests
from talos_stacks.lifecycle.manifests.run import MANUAL, format_reasons, retry_with_api
from talos_stacks.lifecycle.manifests.spec import Manifests, Secrets
from talos_stacks.lifecycle.manifests.takeover import HANDOVER, Takeover, find_takeovers
from talos_stacks.lifecycle.node.kubernetes_node import operation_context

_NO_NAMESPACE = "is not written, because its namespace does not exist yet"


async def write_secrets(secrets: Secrets, credentials: Credentials, report: Report) -> dict[str, str]:
    """Create and update the Secrets, and return those that are left for the next update. Raises OperationError."""
    outcome = Outcome()
    postponed: list[Reference] = []
    removed: dict[Reference, Takeover] = {}

    async def write(api: Client) -> str:
        nonlocal outcome, postponed, removed
        applying = Applier(api, inventory_name=ownership.SECRETS_INVENTORY)
        try:
            removed = await find_removed_secrets(secrets, applying, client_pool)
        except TalosError as error:
            return error.message
        desired = await applying.resolve({"": secrets.objects}, removed)
        await ownership.move_entries(
            api, desired.keys(), source=ownership.TALOS_INVENTORY, target=ownership.SECRETS_INVENTORY
        )
        postponed = await _create_namespaces(api, secrets, desired.keys(), client_pool, wait_options)
        outcome = await applying.run({key: item for key, item in desired.items() if key not in postponed})
        for reference, verb in outcome.actions.items():
            report(f"{reference} was {verb}")
        return "" if outcome.rejected else format_reasons(outcome.waiting)

    async with operation_context(secrets.timeout, credentials, report) as (client_pool, wait_options):
        await retry_with_api(secrets.control_planes, client_pool, wait_options, "the Secrets to be written", write)
    for reference, by in outcome.taken_over.items():
        reason = f"{by} took it over; remove it or take it back"
        report(progress.notice("", f"{reference}: skipped, because {reason} ({MANUAL})"))
    for reference, takeover in removed.items():
        reason = f"manifest {takeover.manifest} is taken over by {join_names(takeover.tools)}"
        report(progress.notice("", f"{reference}: not created, because {reason} ({HANDOVER})"))
    if outcome.rejected:
        raise OperationError(outcome.describe_rejections())
    for reference in postponed:
        report(progress.notice("", f"{reference} {_NO_NAMESPACE}; run `up` again once it does"))
    return dict.fromkeys(map(str, postponed), _NO_NAMESPACE)


async def find_removed_secrets(
    secrets: Secrets, applier: Applier, client_pool: ClientPool
) -> dict[Reference, Takeover]:
    """Return the missing Secrets whose manifest another tool has taken over. Raises KubernetesError and TalosError."""
    manifests: defaultdict[str, list[Object]] = defaultdict(list)
    for key, manifest in (secrets.origins or {}).items():
        manifests[manifest].append(json.loads(secrets.texts[key]))
    own = await applier.resolve(manifests)
    paths = (f"/api/v1/namespaces/{reference.namespace}/secrets/{reference.name}" for reference in own)
    if all([await applier.objects.get(path) for path in paths]):
        return {}
    if node := next(filter(has_talos, secrets.control_planes), None):
        for manifest, objects in (await (await client_pool.client(node)).manifests()).items():
            if name_of(manifest) in manifests:
                manifests[name_of(manifest)] += objects
    takeovers = await find_takeovers(applier.objects, (await applier.resolve(manifests)).values())
    return {reference: takeover for takeover in takeovers for reference in takeover.missing if reference in own}


async def _create_namespaces(
    api: Client, secrets: Secrets, desired: Collection[Reference], client_pool: ClientPool, wait_options: WaitOptions
) -> list[Reference]:
    """Create missing namespaces as the manifests have them. Return the Secrets whose namespace may come later."""
    paths = {reference.namespace: f"/api/v1/namespaces/{reference.namespace}" for reference in desired}
    missing = {name for name, path in paths.items() if await Objects(api).get(path) is None}
    known = {item["metadata"]["name"]: item for item in secrets.namespaces}
    listing = DesiredManifests({}, prunes=False)
    if missing - known.keys() and all(map(has_talos, secrets.control_planes)):
        # Only Talos knows the content of a manifest URL.
        manifests = Manifests(secrets.control_planes, {}, secrets.timeout)
        listing = await read_desired_manifests(manifests, client_pool, wait_options)
        known = _namespaces(listing) | known
    for name in sorted(missing & known.keys()):
        await api.apply(paths[name], known[name], ownership.TALOS)
    if listing.manifests and not listing.staged:
        return []
    return [reference for reference in desired if reference.namespace in missing - known.keys()]


def _namespaces(listing: DesiredManifests) -> dict[str, Object]:
    objects = (item for listed in listing.manifests.values() for item in listed)
    return {item["metadata"]["name"]: item for item in objects if item.get("kind") == "Namespace"}
