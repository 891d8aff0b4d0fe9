"""Find what an update changes in a platform's resource, from the arguments of its hook."""

from collections.abc import Iterator, Mapping

import pulumi

from talos_stacks.state.inputs import Change, diff_state, reboot_causes


def changed_inputs(update: pulumi.ResourceHookArgs) -> Iterator[Change]:
    """Yield what an update changes on the platform."""
    return diff_state(update.old_inputs, update.old_outputs, update.new_inputs)


def rebooting_keys(update: pulumi.ResourceHookArgs, causes: Mapping[str, str]) -> set[str]:
    """Return the stack file keys for which an update powers its machine off."""
    return reboot_causes(update.old_inputs, update.new_inputs, causes, update.old_outputs)
