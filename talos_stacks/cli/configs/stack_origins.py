"""Find the line of the stack file behind a value that Talos generates from the topology."""

from collections.abc import Sequence

from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.findings import Path
from talos_stacks.machineconfig.provenance.trace import Origin


def stack_file_origin(stack: StackFile, keys: Sequence[Path]) -> Origin:
    """Return the line of the first of these keys that the stack file or one of its shared files has."""
    if stack.has_own_program and not any(key in stack.lines for key in keys):
        return Origin("", title="the program's topology")
    key = next((key for key in keys if key in stack.lines), keys[-1])
    location = stack.origins.location_of(key)
    return Origin(location.file, location.line, folder="")
