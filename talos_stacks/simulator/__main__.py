"""``python -m talos_stacks.simulator``."""

import sys

from talos_stacks.pulumi_cli import entrypoint as entry

if sys.platform == "win32":
    sys.exit("the lab needs Linux or macOS; on Windows use WSL 2. The program itself runs here.")


def _load() -> entry.Command:
    from talos_stacks.simulator.cli import main

    return main


def main() -> int:
    """Run ``talos-stacks-lab`` and return its exit code."""
    return entry.run(_load)


if __name__ == "__main__":
    sys.exit(main())
