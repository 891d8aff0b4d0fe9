"""The protocol by which a command makes the program run its state migrations and then stop."""

ONLY_STATE = "TALOS_STACKS_ONLY_STATE"
"""The environment variable that requests it. The program stops with an error, so that Pulumi deletes nothing."""
RESULT_PREFIX = "stopped after the state check; the next update "
"""The start of that error, if anything is due. The rest of the line describes it."""
