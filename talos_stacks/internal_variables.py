"""The environment variables in which a command instructs the program and the providers that Pulumi starts.

Users do not set these. Their own variables are in docs/reference/cli.md.
"""

DESTROY = "TALOS_STACKS_DESTROY"
"""Set when the whole cluster is destroyed, which skips drains and quorum checks."""
DEPLOYED_ROSTER = "TALOS_STACKS_ROSTER"
"""The identities in the state, for a destroy, in which no program tells the provider."""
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
LAB_COPIES_VARIABLE = "TALOS_STACKS_COPIES"
"""The folder of the stack file copies that Pulumi reads in a rehearsal."""
REHEARSAL_FOLDER = "TALOS_STACKS_SNAPSHOTS"
"""A rehearsal's snapshot folder, which keeps its snapshots apart from the real ones."""
