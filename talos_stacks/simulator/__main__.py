"""Entry point of ``talos-stacks-lab``."""

import sys

from talos_stacks.core.console import entrypoint


def _load() -> entrypoint.Command:
    from talos_stacks.simulator.cli import main

    return main


def main() -> int:
    """Run ``talos-stacks-lab`` and return its exit code."""
    return entrypoint.run(_load)


if __name__ == "__main__":
    sys.exit(main())
