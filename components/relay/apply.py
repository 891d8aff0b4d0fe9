"""Send a machine config to a node, over a verified connection unless its machine is expected to be new."""

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.errors import NEEDS_REBOOT
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.conditions import in_maintenance
from talos_stacks.lifecycle.health.installation import UNVERIFIED, reconfigure_hint
from talos_stacks.lifecycle.health.polling import WaitOptions, label
from talos_stacks.topology import Node

from .trust import NodeTrust

_UNPARSABLE = "failed to parse config"
"""Before Talos 1.13, maintenance mode sends this rejection with the code UNKNOWN."""


async def apply_config(node: Node, config: str, mode: ApplyMode, credentials: Credentials, trust: NodeTrust) -> None:
    """Try once to apply a config. Raises TalosError, with the code INVALID_ARGUMENT if a retry is pointless.

    Talos quotes the config in a rejection, secrets included. The error does not.
    """
    async with WaitOptions().client_pool(credentials) as client_pool:
        try:
            await (await client_pool.client(node)).apply(config, mode=mode)
            return
        except TalosError as error:
            if NEEDS_REBOOT in error.message:
                hint = "set rollout.applyMode to auto or staged, or revert the change that needs a reboot"
                raise TalosError(node.name, Code.INVALID_ARGUMENT, f"this change {NEEDS_REBOOT}", hint=hint) from None
            if error.code is not Code.UNAUTHENTICATED or not await in_maintenance(client_pool, node):
                raise
        if not (is_allowed := await trust.allows_unverified(node, credentials)):
            code = Code.UNAVAILABLE if is_allowed is None else Code.INVALID_ARGUMENT
            raise TalosError(label(node), code, f"{UNVERIFIED}, so it got no config", hint=reconfigure_hint(node.name))
        await _apply_first_config(client_pool, node, config)


async def _apply_first_config(client_pool: ClientPool, node: Node, config: str) -> None:
    """Apply a config in the mode `auto`, whatever `rollout.applyMode` is.

    Up to Talos 1.12, maintenance mode rejects `no_reboot` and `staged`. Later it accepts `staged` and never boots.
    """
    try:
        await (await client_pool.anonymous(node)).apply(config)
    except TalosError as error:
        if error.message.startswith(_UNPARSABLE):
            raise TalosError(node.name, Code.INVALID_ARGUMENT, error.message) from None
        raise
