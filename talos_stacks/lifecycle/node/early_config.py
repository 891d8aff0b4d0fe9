"""A config that a node boots before its ConfigurationApply, in the drain of an earlier step.

The state does not have that config yet, so a comment in it, which Talos keeps, tells the next update whose it is.
"""

import contextlib

from talos_stacks.clients.talos import ApplyMode, Credentials, TalosError
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health.polling import WaitOptions

MARK = "# talos-stacks: applied ahead of the state\n"


async def running_early_config(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> str:
    """Return the node's active config if it has the mark, and otherwise "", as for a node that does not respond."""
    async with wait_options.client_pool(credentials) as client_pool:
        with contextlib.suppress(TalosError):
            active = await (await client_pool.client(machine)).machine_configuration()
            if active.startswith(MARK):
                return active
    return ""


async def unstage(machine: Addressable, credentials: Credentials, wait_options: WaitOptions) -> None:
    """Take back an early config that the node has not booted, unless the node is going down or does not respond."""
    async with wait_options.client_pool(credentials) as client_pool:
        with contextlib.suppress(TalosError):
            client = await client_pool.client(machine)
            configs = await client.machine_configurations()
            active, stored = configs.get("v1alpha1", ""), configs.get("persistent", "")
            if stored.startswith(MARK) and stored != active and not (await client.machine_status()).stage.is_going_down:
                await client.apply(active, mode=ApplyMode.STAGED)
