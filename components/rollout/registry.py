"""The resources of each node, for the code that orders them."""

import asyncio
from collections.abc import Iterable
from dataclasses import dataclass, field

import pulumi

from ..nodes.base import ProvisionedNode, ReplacementRejected


@dataclass
class NodeRegistry:
    """Resources by node name, added as the program declares them.

    Read it only in hooks and late dependencies. These run once it `is_complete`.
    """

    machines: dict[str, ProvisionedNode] = field(default_factory=dict)
    configs: dict[str, pulumi.Output[str]] = field(default_factory=dict)
    memberships: dict[str, pulumi.Resource] = field(default_factory=dict)
    releases: dict[str, pulumi.Resource] = field(default_factory=dict)
    """A node whose installer image comes from a patch has no Release."""
    applies: dict[str, pulumi.CustomResource] = field(default_factory=dict)
    kubernetes: pulumi.Resource | None = None
    """The Kubernetes resource of a running cluster. None in a new cluster, where it comes after the applies."""
    is_complete: asyncio.Event = field(default_factory=asyncio.Event)
    """Existing machines wait for this, because a program may block between ``Platform`` and ``BringUp``."""

    async def config_of(self, name: str) -> str:
        """Return a node's desired config, or an empty string if it has none."""
        return (await self.configs[name].future() if name in self.configs else None) or ""


async def wait_for_steps(resources: Iterable[pulumi.Resource]) -> None:
    """Wait until Pulumi has finished the step of each resource, even with an error. Canceling this affects no step.

    Raises ReplacementRejected, because only the program can then keep the next node from beginning.
    """
    steps = asyncio.gather(*(resource.urn.future() for resource in resources), return_exceptions=True)
    for result in await asyncio.shield(steps):
        if isinstance(result, ReplacementRejected):
            raise result
