"""Run a fake provider plugin: ``python -m talos_stacks.simulator.fake_providers PACKAGE ENGINE_ADDRESS``."""

import sys
from importlib import import_module
from types import ModuleType

from talos_stacks.core.process import tune_garbage_collector

tune_garbage_collector()
# The SDK imports these, but a plugin uses neither. Skipping them and the garbage collection saves 10% of the start-up.
for unused in ("pulumi.automation", "pulumi.dynamic"):
    sys.modules[unused] = ModuleType(unused)

from talos_stacks.simulator.fake_providers.servicer import main  # noqa: E402

if __name__ == "__main__":
    package = sys.argv[1]
    main(getattr(import_module(f"{__package__}.{package}.provider"), package.capitalize())())
