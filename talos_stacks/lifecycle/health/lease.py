"""Read the Lease with which a kubelet tells the cluster that it is alive.

Nothing else shows in time that a node is cut off from the API servers: Talos keeps reporting it as ready, and its Node
stays Ready for most of a minute. The kubelet renews the Lease when it starts, and then after each quarter of
nodeLeaseDurationSeconds. It retries a failure within 7 s. It writes the time of its own clock, and it writes the
duration only when it creates the Lease.
Source: pkg/kubelet/kubelet.go and component-helpers/apimachinery/lease/controller.go of Kubernetes.
"""

from dataclasses import dataclass

from talos_stacks.clients.kubernetes import nodes
from talos_stacks.clients.talos import Client
from talos_stacks.lifecycle.health import clocks
lazy from talos_stacks.machinery import parse_configuration

DEFAULT_DURATION = 40
"""The default of nodeLeaseDurationSeconds."""
_DURATION = ("machine", "kubelet", "extraConfig", "nodeLeaseDurationSeconds")


@dataclass(frozen=True)
class Heartbeat:
    """A Node and the last renewal of its Lease, as Unix time on the node's clock. That is 0 without a Lease."""

    node: nodes.Node
    renewed: float

    async def age(self, client: Client) -> float | None:
        """Return the seconds since the renewal by the node's own clock, or None if that cannot be read."""
        now = await clocks.node_time(client)
        return now.timestamp() + 1 - self.renewed if now else None  # The node's time is rounded down.


def renewal_timeout(config: str) -> float:
    """Return the seconds within which a working kubelet with this machine config renews its Lease: two intervals."""
    duration = None
    if _DURATION[-1] in config:  # Few configs have the key, and the parser is slow to import and to run.
        duration = parse_configuration(config, lenient=True).find(*_DURATION)
    return max(DEFAULT_DURATION, duration if isinstance(duration, int) else 0) / 2
