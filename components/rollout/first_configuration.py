"""Apply a node's first configuration in the mode `auto`, whatever `rollout.applyMode` is.

Up to Talos 1.12, maintenance mode rejects `no_reboot` and `staged`. From 1.13 on it accepts `staged` and never boots.
"""

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.conditions import API_RESPONDS, Unmet
from talos_stacks.clients.talos.errors import Code
from talos_stacks.clients.talos.polling import WaitOptions, poll_until
from talos_stacks.topology import Node

from ..changes.config_impact import ApplyInputs, config_in
from ..state.deployed import DeployedState

_AUTO = "auto"
_UNPARSABLE = "failed to parse config"
"""Before Talos 1.13, maintenance mode sends this rejection with the code UNKNOWN."""
_PROVIDER_MODES = {"auto": _AUTO, "reboot": _AUTO, "no_reboot": "no_reboot", "staged": "staged"}
"""The Talos provider's mode for each `rollout.applyMode`. The rollout does the reboot, because it drains first."""


def choose_apply_mode(
    setting: str, name: str, state: DeployedState, configuration: pulumi.Output[str]
) -> pulumi.Input[str]:
    """Return the mode of a node's ConfigurationApply for the `rollout.applyMode` in `setting`.

    A node that was configured with `auto` keeps that mode until its configuration changes. A different mode alone would
    apply the configuration again.
    """
    mode = _PROVIDER_MODES[setting]
    if mode == _AUTO or name not in state.joined:
        return _AUTO
    applied = state.nodes[name]
    if applied.mode != _AUTO:
        return mode
    return pulumi.Output.unsecret(configuration.apply(lambda text: _AUTO if text == applied.text else mode))


async def leave_maintenance_mode(
    node: Node, inputs: ApplyInputs, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Configure a machine in maintenance mode if the provider would not, given the `inputs` of its apply.

    The state does not show every new machine: Pulumi may replace a VM in this update, or someone may have
    reset one. The provider then applies the same configuration again, which changes nothing.

    Raises:
        NotReady: The machine did not accept the configuration in time.
        TalosError: The configuration is invalid.
    """
    if await pulumi.Output.from_input((inputs or {}).get("applyMode", _AUTO)).future() == _AUTO:
        return
    configuration = await config_in(inputs)

    async def apply() -> Unmet | None:
        try:
            await (await client_pool.anonymous(node)).apply(configuration)
        except TalosError as error:
            if error.code is Code.INVALID_ARGUMENT or error.message.startswith(_UNPARSABLE):
                raise
            if await API_RESPONDS.unmet(client_pool, node):  # otherwise only the response was lost
                return Unmet(error.message, error.hint, "the node to accept its first configuration")
        return None

    async with wait_options.client_pool(credentials) as client_pool:
        await poll_until(node, apply, wait_options)
