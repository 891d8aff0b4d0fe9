"""Let a node reject a configuration in a dry run, before the Talos provider applies it.

The provider prints a rejection verbatim, and Talos quotes the configuration in it, secrets included. For a change that
needs a reboot in the mode `no_reboot`, it sends the diff.
"""

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.errors import NO_RESPONSE
from talos_stacks.clients.talos.polling import WaitOptions, poll_until
from talos_stacks.topology import Node

_NEEDS_REBOOT = "can't be applied in immediate mode"


async def check_configuration(
    node: Node, configuration: str, mode: ApplyMode, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Raise a TalosError without secrets if the node would reject the configuration in this mode.

    Raises NotReady if the node does not respond in time.
    """

    async def dry_run() -> Unmet | None:
        try:
            await (await client_pool.client(node)).apply(configuration, mode=mode, dry_run=True)
        except TalosError as error:
            if error.code in NO_RESPONSE:
                return Unmet(error.message, error.hint, "the node to check the configuration")
            if _NEEDS_REBOOT in error.message:
                hint = "set rollout.applyMode to auto or staged, or revert the change that needs a reboot"
                raise TalosError(node.name, error.code, f"this change {_NEEDS_REBOOT}", hint=hint) from None
            if error.code is Code.INVALID_ARGUMENT:
                raise
        return None

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(node, dry_run, wait_options)
