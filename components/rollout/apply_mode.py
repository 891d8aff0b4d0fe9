"""Choose the Talos provider's apply mode. `rollout.applyMode` governs changes, not a node's first config."""

import pulumi

from talos_stacks.state.deployed import DeployedState

_AUTO = "auto"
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
