"""Machine provisioning, with one module per platform. Its ``MODULE`` is a ``base.PlatformModule``."""

from collections.abc import Callable, Mapping
from functools import partial
from importlib import import_module

from talos_stacks.topology import platforms

from .base import PlatformModule


def _load(kind: platforms.PlatformKind) -> PlatformModule:
    module: PlatformModule = import_module(f".{kind.module_name}", __package__).MODULE
    return module


PLATFORMS: Mapping[str, Callable[[], PlatformModule]] = {
    name: partial(_load, kind) for name, kind in platforms.PLATFORMS.items()
}
"""Maps ``platform.kind`` to a function that imports the platform's module. The platform SDKs are large, so a program
loads only the one it needs. No other code in this package branches on the platform."""
