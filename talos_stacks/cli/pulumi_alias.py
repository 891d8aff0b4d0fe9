"""Entry point of `talos-stacks-pulumi`, whose `recover` needs more layers than `pulumi_cli` may import."""

import sys

from talos_stacks.core.console import entrypoint


def main() -> int:
    """Run Pulumi with the arguments on the command line, and return its exit code."""
    return entrypoint.run(_load)


def _load() -> entrypoint.Command:
    from talos_stacks.engine import command

    return lambda: command.main(sys.argv[1:])


if __name__ == "__main__":
    sys.exit(main())
