"""Find the manifests that another tool has taken over. An object that such a manifest lacks was removed on purpose."""

import asyncio
from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from talos_stacks.clients.kubernetes import KubernetesError
from talos_stacks.clients.kubernetes.objects import Object, Objects, Reference, Resource
from talos_stacks.clients.kubernetes.ownership import deploying_tool
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import all_of

HANDOVER = "docs/how-to/manifests.md#hand-over-to-gitops"
_SHARED_KINDS = ("Namespace", "CustomResourceDefinition")
"""Another tool may manage these for its own workloads, while the rest of their manifest stays with the stack."""
_CONCURRENCY = 16
_MAX_NAMES = 5


@dataclass(frozen=True)
class DesiredObject:
    """An object to apply.

    ``manifest`` is empty if it is in none. ``resource`` is None if the API server does not know its kind.
    """

    manifest: str
    reference: Reference
    resource: Resource | None
    object: Object = field(repr=False)


@dataclass(frozen=True)
class Takeover:
    """A manifest whose objects other tools deploy, and those of its objects that do not exist."""

    manifest: str
    tools: tuple[str, ...]
    missing: tuple[Reference, ...]

    def describe(self, display_name: str) -> str:
        """Return the line that the update, the preview and `status` show."""
        effect = "`up` creates none of its objects"
        if self.missing:
            effect = f"`up` does not create the missing {join_names(map(str, self.missing), limit=_MAX_NAMES)}"
        return (
            f"{display_name} is taken over by {join_names(self.tools)}, so {effect};"
            f" Talos still can, until you complete the handover ({HANDOVER})"
        )


async def find_takeovers(
    objects: Objects, desired: Iterable[DesiredObject], on_read: Callable[[Reference, Object], object] = lambda *_: None
) -> list[Takeover]:
    """Return the manifests that are taken over. Raises KubernetesError if the API server is unreachable.

    ``on_read`` gets each object that exists.
    """
    slots = asyncio.Semaphore(_CONCURRENCY)
    tools: defaultdict[str, dict[Reference, str]] = defaultdict(dict)
    missing: set[Reference] = set()

    async def read(item: DesiredObject) -> None:
        reference, resource = item.reference, item.resource
        try:
            async with slots:
                live = await objects.get(resource.path(reference.namespace, reference.name)) if resource else None
        except KubernetesError as error:
            if error.status is None:
                raise
            return  # The apply reports this. It must go on, because another object may repair a failing webhook.
        if live is None:
            missing.add(reference)
        else:
            on_read(reference, live)
            tools[item.manifest][reference] = deploying_tool(live, item.object)

    items = [item for item in desired if item.manifest]
    await all_of(map(read, items))
    takeovers = []
    for manifest, existing in sorted(tools.items()):
        own = [tool for reference, tool in existing.items() if reference.kind not in _SHARED_KINDS]
        if names := set(own or existing.values()) - {""}:
            absent = tuple(item.reference for item in items if item.manifest == manifest and item.reference in missing)
            takeovers.append(Takeover(manifest, tuple(sorted(names)), absent))
    return takeovers
