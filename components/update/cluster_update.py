"""What a cluster hands to its parts."""

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pulumi

from ..machine_secrets import MachineSecrets
from ..nodes.base import FoundationNetwork
from .checks import CheckedChange
from .state_loader import StateLoader

if TYPE_CHECKING:
    import pulumiverse_talos as talos


@dataclass(frozen=True)
class ClusterUpdate:
    """An update that has passed the cluster's checks."""

    cluster: pulumi.ComponentResource
    change: CheckedChange
    loader: StateLoader
    provider: "talos.Provider"
    network: FoundationNetwork | None
    own_secrets: MachineSecrets | None
    """The secrets that the program has passed to the cluster."""
    parts: set[str] = field(default_factory=set)
    """The class names of the parts that have taken this update."""


def update_for(part: str, opts: pulumi.ResourceOptions | None) -> ClusterUpdate:
    """Return the update of a part's parent. Raises ``pulumi.RunError`` unless that is a cluster without such a part."""
    update: ClusterUpdate | None = getattr(opts and opts.parent, "_update", None)
    if not isinstance(update, ClusterUpdate):
        raise pulumi.RunError(
            f"{part} needs the checks of a cluster: create it in the method `compose` of a subclass of ClusterBase,"
            " with ResourceOptions(parent=self) (docs/how-to/library.md#compose-the-parts-yourself)"
        )
    if part in update.parts:
        raise pulumi.RunError(f"a cluster has only one {part}, which covers all its nodes")
    update.parts.add(part)
    return update
