"""The protocol by which a command makes the program run its state migrations or a check, and then stop.

The program stops with an error, so that Pulumi deletes nothing.
"""

RESULT_PREFIX = "stopped after the state check; the next update "
"""The start of the error for ``ONLY_STATE``, if anything is due. The rest of the line describes it."""
DELETION_PREFIX = "stopped after the deletion check: "
"""The start of the error for ``CHECK_DELETION``. The rest of the line is a JSON list of the obstacles."""
RENAMED_PREFIX = "the state has this cluster's VMs under another name than "
"""Part of the error with which the program stops for a renamed cluster. The new name and a comma follow."""
