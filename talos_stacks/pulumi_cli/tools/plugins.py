"""Install the provider plugins from archives with pinned checksums.

Pulumi's own downloads have no checksum. Its ``plugin install --checksum`` skips a plugin that is already in its cache,
wherever that came from, and knows nothing of our mirror. So we download and verify each archive, and Pulumi unpacks it.
"""

import os
import shutil
import tempfile
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.pulumi_cli.launcher import NO_UPDATE_CHECK, Launch
from talos_stacks.pulumi_cli.locks import hold
from talos_stacks.pulumi_cli.tools.build import ToolError
from talos_stacks.pulumi_cli.tools.release import PLATFORMS, asset_url, current_platform, read_pins
from talos_stacks.pulumi_cli.tools.settings import DOWNLOADS_VARIABLE, download_host

PINS_FOLDER = Path(__file__).parent
RECEIPT = "talos-stacks.sha256"
"""The file in an installed plugin's folder that has the SHA-256 of the verified archive."""
_TIMEOUT = 15.0
"""How many seconds a download may stall."""


@dataclass(frozen=True)
class Plugin:
    """A provider plugin on GitHub."""

    name: str
    distribution: str
    """Its Python SDK."""
    repository: str

    @property
    def version(self) -> str:
        """The version of the installed SDK, which asks Pulumi for exactly this version of the plugin."""
        from importlib.metadata import version  # slow to import

        return version(self.distribution)

    @property
    def folder(self) -> Path:
        """The folder into which Pulumi installs it."""
        return plugin_cache() / f"resource-{self.name}-v{self.version}"

    def archives(self) -> dict[str, str]:
        """Return the name of the archive for each platform, as Pulumi's ``standardAssetName`` forms it."""
        prefix = f"pulumi-resource-{self.name}-v{self.version}"
        return {platform: f"{prefix}-{platform}.tar.gz" for platform in PLATFORMS}

    def url(self, host: str, archive: str) -> str:
        """Return the URL of one of its archives."""
        return asset_url(host, self.repository, self.version, archive)


PLUGINS = (
    Plugin("talos", "pulumiverse-talos", "pulumiverse/pulumi-talos"),
    Plugin("proxmoxve", "pulumi-proxmoxve", "muhlba91/pulumi-proxmoxve"),
    Plugin("openstack", "pulumi-openstack", "pulumi/pulumi-openstack"),
    Plugin("scaleway", "pulumiverse-scaleway", "pulumiverse/pulumi-scaleway"),
)


def plugin_cache() -> Path:
    """Return the folder with Pulumi's installed plugins."""
    return Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi") / "plugins"


def pinned_checksums() -> dict[str, str]:
    """Return the SHA-256 of each plugin archive. A release has all of them, and a source checkout may have none."""
    return read_pins(PINS_FOLDER)


def is_verified(plugin: Plugin) -> bool:
    """Return whether the plugin in Pulumi's cache was installed from the pinned archive."""
    receipt = plugin.folder / RECEIPT
    return receipt.is_file() and receipt.read_text().strip() == _pin(plugin)


def _pin(plugin: Plugin) -> str | None:
    return pinned_checksums().get(plugin.archives().get(current_platform(), ""))


def install_plugins(pulumi: Path, plugins: Iterable[Plugin], report: Callable[[str], None]) -> None:
    """Install the plugins that are neither verified nor on PATH. Raises ToolError, as for a wrong checksum.

    A download that is impossible is only reported, because a stack needs at most two of the plugins.
    """
    host = download_host()
    if host is None:
        return
    for plugin in plugins:
        if shutil.which(f"pulumi-resource-{plugin.name}") or is_verified(plugin):
            continue
        plugin_cache().mkdir(parents=True, exist_ok=True)
        lock = plugin_cache().with_name("talos-stacks-plugins.lock")
        with hold(lock, lambda: report("==> waiting: another process is downloading a plugin")):
            if not is_verified(plugin):
                _install(pulumi, plugin, host, report)


def _install(pulumi: Path, plugin: Plugin, host: str, report: Callable[[str], None]) -> None:
    from talos_stacks.pulumi_cli.tools.download import require_checksum, save  # httpx is slow to import
    from talos_stacks.pulumi_cli.tools.transfer import UnavailableError

    expected = _pin(plugin)
    if expected is None:
        report(_describe_failure(plugin, f"no checksum is pinned for {current_platform()}"))
        return
    name = plugin.archives()[current_platform()]
    report(f"==> downloading {name}, once")
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder, name)
        try:
            require_checksum(name, save(plugin.url(host, name), archive, _TIMEOUT, report), expected)
        except UnavailableError as error:
            report(_describe_failure(plugin, str(error)))
            return
        arguments = ["plugin", "install", "resource", plugin.name, plugin.version, "--reinstall", f"--file={archive}"]
        result = Launch([str(pulumi), *arguments], {**os.environ, **NO_UPDATE_CHECK}).capture()
    if result.returncode:
        raise ToolError(f"Pulumi cannot install {name}: {result.stderr.strip()}")
    (plugin.folder / RECEIPT).write_text(f"{expected}\n")


def _describe_failure(plugin: Plugin, reason: str) -> str:
    effect = "a stack that needs it fails"
    if plugin.folder.exists():
        effect = "the installed copy stays in use, and is not verified"
    return (
        f"warning: cannot download the plugin {plugin.name} {plugin.version} ({reason}); {effect}."
        f" Set {DOWNLOADS_VARIABLE} to a mirror, or to off if you install the plugins yourself"
    )
