"""Find what an update changes in a platform's resource, from the arguments of its hook."""

from collections.abc import Iterator

import pulumi

from talos_stacks.pulumi_state.inputs import Change, diff_state


def changed_inputs(update: pulumi.ResourceHookArgs) -> Iterator[Change]:
    """Yield what an update changes on the platform."""
    return diff_state(update.old_inputs, update.old_outputs, update.new_inputs)
