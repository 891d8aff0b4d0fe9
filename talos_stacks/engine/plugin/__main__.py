"""The plugin process that Pulumi starts: ``python -m talos_stacks.engine.plugin ENGINE_ADDRESS``."""

import sys

from talos_stacks.core.process import skip_httpx_command, tune_garbage_collector
lazy from talos_stacks.engine.plugin.server import main

if __name__ == "__main__":
    tune_garbage_collector(100_000)
    skip_httpx_command()
    main(sys.argv[1:])
