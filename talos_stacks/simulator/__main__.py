"""Entry point of ``talos-stacks-lab``."""

import sys

from talos_stacks.cli.errors import NO_LAB_ON_WINDOWS
from talos_stacks.core.console import entrypoint

if sys.platform == "win32":
    sys.exit(NO_LAB_ON_WINDOWS)


def _load() -> entrypoint.Command:
    from talos_stacks.simulator.cli import main

    return main


def main() -> int:
    """Run ``talos-stacks-lab`` and return its exit code."""
    return entrypoint.run(_load)


if __name__ == "__main__":
    sys.exit(main())
