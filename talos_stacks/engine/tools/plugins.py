"""Install the provider plugins from archives whose checksums are pinned or recorded.

Pulumi's own downloads have no checksum. Its ``plugin install --checksum`` skips a plugin that is already in its cache,
wherever that came from, and knows nothing of our mirror. So we download and verify each archive, and Pulumi unpacks it.

The checksum files of these releases are of no use: the publish.yml of pulumi/ci-mgmt writes SHA-1 into them. So a new
checksum is that of the archive itself.
"""

import hashlib
import os
import shutil
import tempfile
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.engine.launcher import NO_UPDATE_CHECK, Launch
from talos_stacks.engine.locks import hold
from talos_stacks.engine.tools.build import ToolError
from talos_stacks.engine.tools.checksums import (
    RECEIPT,
    RECORD,
    known_checksums,
    origin,
    record_checksums,
    record_or_warn,
)
from talos_stacks.engine.tools.release import PLATFORMS, asset_url, current_platform, read_pins
from talos_stacks.engine.tools.settings import DOWNLOADS_VARIABLE, download_host, is_mirror

PINS_FOLDER = Path(__file__).parent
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

    def published_checksum(self, host: str, archive: str) -> str:
        """Download one of its archives, and return the SHA-256. Raises UnavailableError."""
        from talos_stacks.engine.tools.transfer import read_chunks  # httpx is slow to import

        digest = hashlib.sha256()
        for chunk in read_chunks(self.url(host, archive), timeout=_TIMEOUT, limit=2**30):
            digest.update(chunk)
        return digest.hexdigest()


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
    """Return whether the plugin in Pulumi's cache is from a verified archive that this project does not contradict."""
    receipt, known = _receipt(plugin), known_checksums(pinned_checksums())
    return bool(receipt) and all(known.get(name, checksum) == checksum for name, checksum in receipt.items())


def _receipt(plugin: Plugin) -> dict[str, str]:
    path, archive = plugin.folder / RECEIPT, plugin.archives().get(current_platform())
    checksum = path.read_text(encoding="utf-8").strip() if path.is_file() else ""
    return {archive: checksum} if archive and checksum else {}


def install_plugins(
    pulumi: Path, plugins: Iterable[Plugin], report: Callable[[str], None], *, are_required: bool = False
) -> None:
    """Install the plugins that are neither verified nor on PATH. Raises ToolError, as for a wrong checksum.

    Unless they ``are_required``, an impossible download is only reported, because a stack needs at most two plugins.
    """
    host = download_host()
    if host is None:
        return
    for plugin in plugins:
        if shutil.which(f"pulumi-resource-{plugin.name}"):
            continue
        if is_verified(plugin):  # perhaps for another project
            with suppress(OSError):  # a read-only project
                record_checksums(_receipt(plugin), pinned_checksums(), report)
            continue
        plugin_cache().mkdir(parents=True, exist_ok=True)
        lock = plugin_cache().with_name("talos-stacks-plugins.lock")
        with hold(lock, lambda: report("==> waiting: another process is downloading a plugin")):
            problem = "" if is_verified(plugin) else _install(pulumi, plugin, host, report)
        if not problem:
            continue
        failure = f"cannot download the plugin {plugin.name} {plugin.version}: {problem}"
        if are_required:
            raise ToolError(failure)
        effect = "A stack that needs it fails"
        if plugin.folder.exists():
            effect = "The installed copy stays in use, and is not verified"
        report(f"warning: {failure}. {effect}")


def record_plugins(host: str, report: Callable[[str], None]) -> None:
    """Record the plugins' checksums for all platforms from their makers' releases. Raises UnavailableError."""
    pins = pinned_checksums()
    known = known_checksums(pins)
    for plugin in PLUGINS:
        if missing := [name for name in plugin.archives().values() if name not in known]:
            report(f"==> reading the checksums of the plugin {plugin.name} for other platforms, once")
            record_or_warn({name: plugin.published_checksum(host, name) for name in missing}, pins, report)


def _install(pulumi: Path, plugin: Plugin, host: str, report: Callable[[str], None]) -> str:
    """Install a plugin, or return why it cannot be downloaded and what to do."""
    from talos_stacks.engine.tools.download import require_checksum, save  # httpx is slow to import
    from talos_stacks.engine.tools.transfer import UnavailableError

    name, pins = plugin.archives().get(current_platform()), pinned_checksums()
    if name is None:
        return f"there is none for {current_platform()}; install it yourself, and set {DOWNLOADS_VARIABLE} to off"
    expected = known_checksums(pins).get(name)
    if expected is None and is_mirror(host):
        return (
            f"no checksum is known for it, so the mirror in {DOWNLOADS_VARIABLE} is not used; run"
            f" `talos-stacks pulumi plugin install` in the project without that variable, and commit {RECORD}"
        )
    report(f"==> downloading {name}, once")
    with tempfile.TemporaryDirectory() as folder:
        archive = Path(folder, name)
        try:
            actual = save(plugin.url(host, name), archive, _TIMEOUT, report)
        except UnavailableError as error:
            return f"{error}; set {DOWNLOADS_VARIABLE} to a mirror, or to off if you install the plugins yourself"
        if expected:
            require_checksum(name, actual, expected, origin(name, pins))
        arguments = ["plugin", "install", "resource", plugin.name, plugin.version, "--reinstall", f"--file={archive}"]
        result = Launch([str(pulumi), *arguments], {**os.environ, **NO_UPDATE_CHECK}).capture()
    if result.returncode:
        raise ToolError(f"Pulumi cannot install {name}: {result.stderr.strip()}")
    (plugin.folder / RECEIPT).write_text(f"{actual}\n", encoding="utf-8")
    record_or_warn({name: actual}, pins, report)
    return ""
