"""The release of talos-stacks that has written a state.

It is an output of ``MachineSecrets`` and of ``Foundation``, which an update stores before it changes a machine. An
input would be a change in the preview. Pulumi keeps a component's outputs until it gets new ones, so an interrupted
update never leaves a state without them.
"""

from talos_stacks.core import tokens
from talos_stacks.state.index import StateIndex

WRITTEN_BY = "writtenBy"
"""The output with the version. It is no secret, so it can be read without the stack's key."""


def stored_releases(state: StateIndex) -> tuple[str, ...]:
    """Return the release of the cluster and that of the foundation. A release before 0.8.0 has stored neither."""
    holders = (resource for resource in state if resource.type in (tokens.MACHINE_SECRETS, tokens.FOUNDATION))
    return tuple(str(holder.output(WRITTEN_BY)) for holder in holders if WRITTEN_BY in holder.outputs)
