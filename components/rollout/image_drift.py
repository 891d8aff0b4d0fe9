"""An apply never moves an image of Kubernetes on its own, also not back from where somebody has moved it."""

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.clients.talos.polling import Patience, label
from talos_stacks.topology import Node


async def refuse_moved_images(
    node: Node, applied: str, wanted: str, credentials: Credentials, patience: Patience
) -> None:
    """Raise ``pulumi.RunError`` where a machine has an image that neither configuration has.

    The apply would change all components at once, by any number of minor versions. A machine that cannot say what it
    has is left to the apply, which may be what mends it.
    """
    try:
        async with patience.fleet(credentials) as fleet:
            running = await (await fleet.client(node)).machine_configuration()
    except TalosError:
        return
    if running in (applied, wanted):
        return
    before, after = images(applied), images(wanted)
    moved = [name for name, image in images(running).items() if image not in (before.get(name), after.get(name, image))]
    if moved:
        raise pulumi.RunError(
            f"{label(node)}: has another image of {', '.join(moved)} than the state knows, and its configuration would"
            " take that back at once; write what runs as versions.kubernetes, or go back by a patch release with"
            " `pulumi up --refresh`"
        )
