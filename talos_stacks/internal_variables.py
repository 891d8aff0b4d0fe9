"""The environment variables in which a command instructs the program and the providers that Pulumi starts.

Users do not set these. Their own variables are in docs/reference/cli.md.
"""

import os

DESTROY = "TALOS_STACKS_DESTROY"
"""Set when the whole cluster is destroyed, which skips drains and quorum checks."""
DEPLOYED_ROSTER = "TALOS_STACKS_ROSTER"
"""The identities in the state, for a destroy, in which no program tells the provider."""
ANSWERING_NODES = "TALOS_STACKS_ANSWERING_NODES"
"""The bare-metal nodes that answered before a destroy, separated by spaces. Their silence does not count as death."""
CONTROL_PLANES_TO_RESET = "TALOS_STACKS_CONTROL_PLANES_TO_RESET"
"""The nodes of which a destroy must reset one before it deletes the secrets, separated by spaces."""
RESET_CONTROL_PLANE = "TALOS_STACKS_RESET_CONTROL_PLANE"
"""The control plane node that an earlier destroy has reset, or "". It is set along with the previous variable."""
WITHOUT_ETCD = "TALOS_STACKS_WITHOUT_ETCD"
"""The blank machines of a cluster without a bootstrap, separated by spaces."""
REVERT_EDITS = "TALOS_STACKS_REVERT_EDITS"
"""The nodes to which `up --refresh` applies even an unchanged config, separated by commas."""
ONLY_STATE = "TALOS_STACKS_ONLY_STATE"
"""Makes the program run its state migrations, and stop."""
CHECK_DELETION = "TALOS_STACKS_CHECK_DELETION"
"""Makes the program ask the platform whether it would delete every machine, and stop."""
MANAGED_PORT_FORWARDS = "TALOS_STACKS_DOOR"
"""Set when the CLI opens a gateway's port forwards, and closes them afterward."""
OPEN_PORTS = "TALOS_STACKS_OPEN_PORTS"
"""The stacks whose gateway ports the running command keeps open, separated by spaces."""
LAB_COPIES_VARIABLE = "TALOS_STACKS_COPIES"
"""The folder of the stack file copies that Pulumi reads in a rehearsal."""
LAB_PREFIX = "TALOS_STACKS_LAB_PREFIX"
"""The words that run a command in this lab from the user's own shell. Suggested commands start with them."""
RELAYS_MESSAGES = "TALOS_STACKS_RELAYS_MESSAGES"
"""Set when a command reads Pulumi's messages, and addresses the hints in those that it prints."""
KEEPS_PROGRESS = "TALOS_STACKS_KEEPS_PROGRESS"
"""Set when Pulumi's own output is a pipeline's log. Its diagnostics then list each resource's progress."""
REHEARSAL_FOLDER = "TALOS_STACKS_SNAPSHOTS"
"""A rehearsal's snapshot folder, which keeps its snapshots apart from the real ones."""
INPUTS_REPORT = "TALOS_STACKS_INPUTS_REPORT"
"""The file to which the program and its provider add their ``ProgramReport``."""
CONFIRMED_INPUTS = "TALOS_STACKS_CONFIRMED_INPUTS"
"""The ``inputs`` in the confirmed preview's report. The program rejects an input that has another digest."""
CONFIRMED_ERASURES = "TALOS_STACKS_CONFIRMED_ERASURES"
"""The keys of the machines and volumes that an update may erase, separated by spaces. Unset, it may erase any."""
DEADLINE = "TALOS_STACKS_DEADLINE"
"""When the time limit of `up` ends, in seconds since the epoch. It overrides the user's variable."""
UNREACHABLE_VMS = "TALOS_STACKS_UNREACHABLE_VMS"
"""The nodes whose hosts gave a refresh no answer, separated by spaces. Those count as offline."""


def stacks_with_open_ports() -> frozenset[str]:
    """Return the short names of the stacks in ``OPEN_PORTS``."""
    return frozenset(os.environ.get(OPEN_PORTS, "").split())
