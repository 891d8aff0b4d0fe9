"""Entry point of `talos-stacks` and `python -m talos_stacks.cli`."""

import sys

from talos_stacks.core.console import entrypoint
lazy from talos_stacks.cli import main as top_level


def main() -> int:
    """Run the command given on the command line and return its exit code."""
    return entrypoint.run(_load)


def _load() -> entrypoint.Command:
    if sys.argv[1:]:
        top_level.import_command(sys.argv[1])
    return top_level.main


if __name__ == "__main__":
    sys.exit(main())
