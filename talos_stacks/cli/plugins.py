"""The plugins of the providers, which the engine starts: where they are, and in which version."""

import os
import shutil
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

PACKAGES = {
    "talos": "pulumiverse-talos",
    "openstack": "pulumi-openstack",
    "proxmoxve": "pulumi-proxmoxve",
    "scaleway": "pulumiverse-scaleway",
}
"""The packages of the providers, each of which decides on the version of its plugin."""


def find(name: str = "talos") -> Path | None:
    """Return a provider's plugin on PATH, else the one that the engine has installed for its package, else None."""
    program = f"pulumi-resource-{name}"
    if path := shutil.which(program):
        return Path(path)
    home = Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi")
    installed = home / "plugins" / f"resource-{name}-v{package_version(name)}" / program
    return installed if os.access(installed, os.X_OK) else None


def package_version(name: str = "talos") -> str:
    """Return the version of a provider's SDK, which is the plugin's own; empty where it is not installed."""
    try:
        return version(PACKAGES[name])
    except PackageNotFoundError:
        return ""
