"""Entry point of `talos-stacks` and `python -m talos_stacks.cli`."""

import sys

from talos_stacks.core.console import entrypoint


def main() -> int:
    """Run the command given on the command line and return its exit code."""
    return entrypoint.run(_load)


def _load() -> entrypoint.Command:
    from talos_stacks.cli import main

    if sys.argv[1:]:
        main.import_command(sys.argv[1])
    return main.main


if __name__ == "__main__":
    sys.exit(main())
