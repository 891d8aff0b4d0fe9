"""The plugin process that Pulumi starts: ``python -m talos_stacks.lifecycle_provider ENGINE_ADDRESS``."""

import sys

from talos_stacks.utilities.process import tune_garbage_collector

if __name__ == "__main__":
    tune_garbage_collector(100_000)
    from talos_stacks.lifecycle_provider.server import main

    main(sys.argv[1:])
