"""Locate Pulumi provider plugins and their versions."""

import os
import shutil
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from talos_stacks.engine.tools.plugins import PLUGINS, plugin_cache

PACKAGES = {plugin.name: plugin.distribution for plugin in PLUGINS}
"""The Python SDK of each provider. Its version determines the plugin's version."""


def find(name: str = "talos") -> Path | None:
    """Return a provider's plugin from PATH, or else the matching version that Pulumi installed, or else None."""
    program = f"pulumi-resource-{name}"
    if path := shutil.which(program):
        return Path(path)
    installed = plugin_cache() / f"resource-{name}-v{package_version(name)}" / program
    return installed if os.access(installed, os.X_OK) else None


def package_version(name: str = "talos") -> str:
    """Return the version of a provider's SDK, which is also its plugin's, or "" if the SDK is not installed."""
    try:
        return version(PACKAGES[name])
    except PackageNotFoundError:
        return ""
