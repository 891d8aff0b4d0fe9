"""Run a fake provider as a Pulumi plugin process."""

import asyncio
import contextlib
import sys

from talos_stacks.engine.plugin.log import EngineLog
from talos_stacks.engine.plugin.process import engine_address, serve_plugin
from talos_stacks.simulator.fake_providers.resource import Provider
from talos_stacks.simulator.fake_providers.servicer import Servicer


def main(provider: Provider) -> None:
    """Serve ``provider`` until Pulumi stops it or exits."""
    log = EngineLog(engine_address(sys.argv[1:]))
    with contextlib.suppress(KeyboardInterrupt):
        asyncio.run(serve_plugin(Servicer(provider, log.warn, log.error)))
