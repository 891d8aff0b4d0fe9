"""Let a node reject a configuration in a dry run, before the Talos provider applies it.

The provider prints a rejection verbatim, and Talos quotes the configuration in it, secrets included. For a change that
needs a reboot in the mode `no_reboot`, it sends the diff.
"""

from talos_stacks.clients.talos import ApplyMode, Code, Credentials, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.errors import SILENT
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.topology import Node

_NEEDS_REBOOT = "can't be applied in immediate mode"


async def check_configuration(
    node: Node, configuration: str, mode: ApplyMode, credentials: Credentials, patience: Patience
) -> None:
    """Raise a TalosError without secrets if the node would reject the configuration in this mode.

    Raises NotReady if the node does not respond in time.
    """

    async def dry_run() -> Unmet | None:
        try:
            await (await fleet.client(node)).apply(configuration, mode=mode, dry_run=True)
        except TalosError as error:
            if error.code in SILENT:
                return Unmet(error.message, error.cure, "the node to check the configuration")
            if _NEEDS_REBOOT in error.message:
                hint = "set rollout.applyMode to auto or staged, or revert the change that needs a reboot"
                raise TalosError(node.name, error.code, f"this change {_NEEDS_REBOOT}", cure=hint) from None
            if error.code is Code.INVALID_ARGUMENT:
                raise
        return None

    async with patience.fleet(credentials) as fleet:
        await until_met(node, dry_run, patience)
