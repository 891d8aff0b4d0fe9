"""``python -m talos_stacks.simulator.tools [NAME ...]``: find or install the lab's programs and print their paths."""

import sys

from talos_stacks.engine.tools import ToolError, ensure_tool
from talos_stacks.simulator.tools import TOOLS


def main(names: list[str]) -> int:
    """Return 0 if all named programs are available. The default is all programs."""
    for name in names or list(TOOLS):
        if name not in TOOLS:
            sys.stderr.write(f"unknown tool {name}; choose from {', '.join(TOOLS)}\n")
            return 2
        try:
            sys.stdout.write(f"{ensure_tool(TOOLS[name], report=lambda line: print(line, file=sys.stderr))}\n")  # noqa: T201
        except ToolError as error:
            sys.stderr.write(f"{error}\n")
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
