"""Which machines an earlier run has left half way: their Nodes have its marker or its cordon."""

from collections.abc import Sequence

from kubeapi import KubernetesError, nodes
from provider.machine import Machine
from provider.marker import Marker
from provider.node import ready_api, state_of
from talosapi import Credentials, NotReady
from talosapi.waiting import Patience

_LOOK = Patience(timeout=10)


async def unfinished(control_planes: Sequence[Machine], credentials: Credentials) -> dict[str, Marker | None] | None:
    """Return the marker of each by its address; None where Kubernetes does not say."""
    try:
        async with _LOOK.fleet(credentials) as fleet:
            api = await ready_api(fleet, control_planes, control_planes[-1], _LOOK)
            found = await nodes.nodes(api)
    except (NotReady, KubernetesError):
        return None
    return {address: state_of(node)[0] for node in found if any(state_of(node)) for address in node.addresses}
