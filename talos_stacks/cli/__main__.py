"""`talos-stacks`, and `python -m talos_stacks.cli`."""

import gc
import sys

from talos_stacks.pulumi_cli import entrypoint as entry


def main() -> int:
    """Run the command that the arguments name and return its exit code."""
    code = entry.run(_load)
    gc.freeze()  # or Python would look through all objects several times before it ends
    return code


def _load() -> entry.Command:
    # Values of many nodes live long and form no cycles: looking for some takes a tenth of the time.
    gc.freeze()
    gc.set_threshold(1_000_000)
    from talos_stacks.cli import main

    main.load(sys.argv[1:])
    return main.main


if __name__ == "__main__":
    sys.exit(main())
