"""Send the program's progress to Pulumi."""

import pulumi

from talos_stacks.core.progress import is_ephemeral


def log_info(line: str) -> None:
    """Log a line of an operation. If it is only progress, Pulumi omits it from its diagnostics."""
    pulumi.log.info(line, ephemeral=is_ephemeral(line))
