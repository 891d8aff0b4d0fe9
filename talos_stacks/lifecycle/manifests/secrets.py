"""Write the stack's Secrets, which are in no machine config. The sync of the manifests prunes them.

They have an inventory of their own, because `talosctl upgrade-k8s` deletes what is in Talos's inventory and in no
manifest. It stops at an object that is annotated with another inventory (go-kubernetes, ssa/apply.go).
"""

import json
from collections import defaultdict
from collections.abc import Mapping

from talos_stacks import progress
from talos_stacks.clients.kubernetes import Client, inventory, managers
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference
from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.manifests import name_of
from talos_stacks.clients.talos.pool import ClientPool, has_talos
from talos_stacks.findings import join_names
from talos_stacks.health.polling import Report, WaitOptions
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.manifests.apply import Applier, DesiredObject, Outcome
from talos_stacks.lifecycle.manifests.desired import DesiredManifests, read_desired_manifests
from talos_stacks.lifecycle.manifests.run import MANUAL, format_reasons, retry_with_api
from talos_stacks.lifecycle.manifests.spec import Manifests, Secrets
from talos_stacks.lifecycle.manifests.takeover import HANDOVER, Takeover, find_takeovers
from talos_stacks.lifecycle.node.kubernetes_node import operation_context

_NO_NAMESPACE = "is not written, because its namespace does not exist yet"


async def write_secrets(secrets: Secrets, credentials: Credentials, report: Report) -> dict[str, str]:
    """Create and update the Secrets, and return those that are left for the next update. Raises OperationError."""
    async with operation_context(secrets.timeout, credentials, report) as (client_pool, wait_options):
        return await _Writer(secrets, client_pool, wait_options).run()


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


class _Writer:
    """Writes the Secrets of one cluster, and holds the results of its latest attempt."""

    def __init__(self, secrets: Secrets, client_pool: ClientPool, wait_options: WaitOptions) -> None:
        self._secrets = secrets
        self._client_pool = client_pool
        self._wait_options = wait_options
        self._outcome = Outcome()
        self._postponed: list[Reference] = []
        self._removed: dict[Reference, Takeover] = {}

    async def run(self) -> dict[str, str]:
        control_planes, report = self._secrets.control_planes, self._wait_options.report
        await retry_with_api(
            control_planes, self._client_pool, self._wait_options, "the Secrets to be written", self._write
        )
        for reference, by in self._outcome.taken_over.items():
            report(
                progress.notice(
                    "", f"{reference}: skipped, because {by} took it over; remove it or take it back ({MANUAL})"
                )
            )
        for reference, takeover in self._removed.items():
            reason = f"manifest {takeover.manifest} is taken over by {join_names(takeover.tools)}"
            report(progress.notice("", f"{reference}: not created, because {reason} ({HANDOVER})"))
        if self._outcome.rejected:
            raise OperationError(self._outcome.describe_rejections())
        for reference in self._postponed:
            report(progress.notice("", f"{reference} {_NO_NAMESPACE}; run `up` again once it does"))
        return dict.fromkeys(map(str, self._postponed), _NO_NAMESPACE)

    async def _write(self, api: Client) -> str:
        applying = Applier(api, inventory_name=inventory.SECRETS)
        try:
            self._removed = await find_removed_secrets(self._secrets, applying, self._client_pool)
        except TalosError as error:
            return error.message
        desired = await applying.resolve({"": self._secrets.objects}, self._removed)
        await inventory.move(api, desired.keys(), source=inventory.NAME, target=inventory.SECRETS)
        self._postponed = await self._create_namespaces(api, desired)
        self._outcome = await applying.run({key: item for key, item in desired.items() if key not in self._postponed})
        for reference, verb in self._outcome.actions.items():
            self._wait_options.report(f"{reference} was {verb}")
        return "" if self._outcome.rejected else format_reasons(self._outcome.waiting)

    async def _create_namespaces(self, api: Client, desired: Mapping[Reference, DesiredObject]) -> list[Reference]:
        """Create missing namespaces as the manifests have them. Return the Secrets whose namespace may come later."""
        paths = {reference.namespace: f"/api/v1/namespaces/{reference.namespace}" for reference in desired}
        missing = {name for name, path in paths.items() if await Objects(api).get(path) is None}
        known = {item["metadata"]["name"]: item for item in self._secrets.namespaces}
        listing = DesiredManifests({}, prunes=False)
        if missing - known.keys() and all(map(has_talos, self._secrets.control_planes)):
            # Only Talos knows the content of a manifest URL.
            manifests = Manifests(self._secrets.control_planes, {}, self._secrets.timeout)
            listing = await read_desired_manifests(manifests, self._client_pool, self._wait_options)
            known = _namespaces(listing) | known
        for name in sorted(missing & known.keys()):
            await api.apply(paths[name], known[name], managers.TALOS)
        if listing.manifests and not listing.staged:
            return []
        return [reference for reference in desired if reference.namespace in missing - known.keys()]


def _namespaces(listing: DesiredManifests) -> dict[str, Object]:
    objects = (item for listed in listing.manifests.values() for item in listed)
    return {item["metadata"]["name"]: item for item in objects if item.get("kind") == "Namespace"}
