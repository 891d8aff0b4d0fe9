"""The process in which an update runs Pulumi if its stack may have a gateway. It keeps the gateway's ports open."""

import sys

from talos_stacks.core.console import entrypoint


def _load() -> entrypoint.Command:
    from talos_stacks.engine.command import main

    return lambda: main(sys.argv[1:])


def main() -> int:
    """Run the wrapper and return its exit code."""
    return entrypoint.run(_load)


if __name__ == "__main__":
    sys.exit(main())
