"""Check whether Talos's controllers have acted on a changed resource.

ApplyConfiguration returns once the configuration is stored. Controllers then derive resources from it and restart
services, so for a while the old processes still run and report that they are healthy.
"""

from talos_stacks.clients.talos.client import Client
from talos_stacks.clients.talos.models import Resource
from talos_stacks.lifecycle.health import clocks

SETTLE = 0.5
"""Seconds to wait after an apply before the first health check.

Nothing shows whether the first controllers have seen the configuration yet. They only copy values in memory, which
took 7 ms on a real machine. Every later step is observed.
"""
_MAX_CONTROLLER_DELAY = 120.0  # seconds that a controller can take
_CLOCK_RESOLUTION = 2.0  # seconds


async def active_config(client: Client) -> Resource | None:
    """Return the resource of the machine config that is in effect. Raises TalosError."""
    return (await client.resources("config", "MachineConfigs.config.talos.dev")).get("v1alpha1")


def changed_since(source: Resource, moment: float) -> bool:
    """Return whether a resource was updated after a moment on the machine's clock. Its creation does not count."""
    return source.version != "1" and source.changed > moment


async def is_pending(client: Client, source: Resource, acted: float) -> bool:
    """Return whether a resource has just changed, and its controller last ``acted`` before that.

    Only a recent change counts: if NTP steps the clock back, an old change looks newer than its effect.
    """
    return changed_since(source, acted) and await is_recent(client, source.changed)


async def is_recent(client: Client, moment: float) -> bool:
    """Return whether a controller may still be reacting to what happened at a moment on the machine's clock."""
    now = await clocks.node_time(client)
    return now is None or -_CLOCK_RESOLUTION <= now.timestamp() - moment <= _MAX_CONTROLLER_DELAY
