"""``python -m talos_stacks.pulumi_cli ARGUMENTS``: see ``talos_stacks/pulumi_cli/command.py``."""

import sys

from talos_stacks.pulumi_cli import entrypoint as entry


def _load() -> entry.Command:
    from talos_stacks.pulumi_cli.command import main

    return lambda: main(sys.argv[1:])


def main() -> int:
    """Run ``talos-stacks-pulumi`` and return its exit code."""
    return entry.run(_load)


if __name__ == "__main__":
    sys.exit(main())
