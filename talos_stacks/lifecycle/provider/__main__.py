"""``python -m talos_stacks.lifecycle.provider ENGINE``: the plugin process that the engine starts."""

import gc
import sys
from types import ModuleType

# What is loaded stays: looking for cycles in it takes a twentieth of the start.
gc.freeze()
gc.set_threshold(100_000)
# The SDK imports them with all the rest, and a provider of resources uses none: a third of its start, in every preview.
for unused in ("pulumi.automation", "pulumi.dynamic", "pulumi.provider.experimental.host"):
    sys.modules[unused] = ModuleType(unused)
vars(sys.modules["pulumi.provider.experimental.host"])["component_provider_host"] = None

from talos_stacks.lifecycle.provider.log import Engine  # noqa: E402
from talos_stacks.lifecycle.provider.plugin import Plugin  # noqa: E402
from talos_stacks.lifecycle.provider.server import serve  # noqa: E402

if __name__ == "__main__":
    address = next(argument for argument in reversed(sys.argv[1:]) if not argument.startswith("-"))
    serve(Plugin(Engine(address)), address)
