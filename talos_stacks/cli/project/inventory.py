"""Save the hardware that `discover` has read."""

import json
from collections.abc import Mapping

from talos_stacks.cli.project.stack import StackRef
from talos_stacks.cli.project.write_files import write_all
from talos_stacks.project.inventory import Record, file_name


def write_inventory(stack: StackRef, records: Mapping[str, Record]) -> None:
    """Replace a stack's inventory. ``records`` has the machines by node name."""
    machines = [{**record, "node": name} for name, record in records.items()]
    text = json.dumps({"machines": machines}, indent=2)
    write_all({file_name(stack.name): f"{text}\n"}, stack.folder, force=True)
