"""The plugin process of a package: ``python -m talos_stacks.simulator.fake_providers PACKAGE ENGINE``."""

import gc
import sys
from importlib import import_module
from types import ModuleType

gc.freeze()
gc.set_threshold(1_000_000)
# The SDK imports them with all the rest, and a plugin uses neither: a tenth of its start, with the line above.
for unused in ("pulumi.automation", "pulumi.dynamic"):
    sys.modules[unused] = ModuleType(unused)

from talos_stacks.simulator.fake_providers.serve import main  # noqa: E402

if __name__ == "__main__":
    package = sys.argv[1]
    main(getattr(import_module(f"{__package__}.{package}.provider"), package.capitalize())())
