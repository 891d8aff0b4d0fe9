"""Install the provider plugins from verified archives, and keep Pulumi from downloading code by itself.

Pulumi's own downloads have no checksum. Its ``plugin install --checksum`` skips a plugin that is already in its cache,
wherever that came from, and knows nothing of our mirror. So we download and verify each archive, and Pulumi unpacks it.

The checksum files of these releases are of no use: the publish.yml of pulumi/ci-mgmt writes SHA-1 into them. So a new
checksum is that of the archive itself.
"""

import hashlib
import os
import shutil
import sys
import tempfile
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

from talos_stacks.core.console.terminal import write_message
from talos_stacks.engine.flags import flag_names, parse_arguments, starts_plugins
from talos_stacks.engine.launcher import NO_UPDATE_CHECK, Launch
from talos_stacks.engine.locks import hold
from talos_stacks.engine.tools import PULUMI, sources
from talos_stacks.engine.tools.build import ToolError
from talos_stacks.engine.tools.shims import find_language_host
from talos_stacks.engine.tools.sources import DOWNLOADS_VARIABLE, RECEIPT, RECORD
from talos_stacks.project import LOCK_FILE, is_project, is_simulated
from talos_stacks.project.environment import describe_older_python
lazy from talos_stacks.engine.tools.download import (
    UnavailableError,
    published_checksums,
    read_chunks,
    record_published,
    require_checksum,
    save,
)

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
        return version(self.distribution)

    @property
    def folder(self) -> Path:
        """The folder into which Pulumi installs it."""
        return plugin_cache() / f"resource-{self.name}-v{self.version}"

    def archives(self) -> dict[str, str]:
        """Return the name of the archive for each platform, as Pulumi's ``standardAssetName`` forms it."""
        prefix = f"pulumi-resource-{self.name}-v{self.version}"
        return {platform: f"{prefix}-{platform}.tar.gz" for platform in sources.PLATFORMS}

    def url(self, host: str, archive: str) -> str:
        return sources.asset_url(host, self.repository, self.version, archive)

    def published_checksum(self, host: str, archive: str) -> str:
        """Download one of its archives, and return the SHA-256. Raises UnavailableError."""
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
    return Path(os.environ.get("PULUMI_HOME") or Path.home() / ".pulumi") / "plugins"


def pinned_checksums() -> dict[str, str]:
    """Return the SHA-256 of each plugin archive. A release has all of them, and a source checkout may have none."""
    return sources.read_pins(PINS_FOLDER)


def is_verified(plugin: Plugin) -> bool:
    """Return whether the plugin in Pulumi's cache is from a verified archive that this project does not contradict."""
    receipt, known = _receipt(plugin), sources.known_checksums(pinned_checksums())
    return bool(receipt) and all(known.get(name, checksum) == checksum for name, checksum in receipt.items())


def _receipt(plugin: Plugin) -> dict[str, str]:
    path, archive = plugin.folder / RECEIPT, plugin.archives().get(sources.current_platform())
    checksum = path.read_text(encoding="utf-8").strip() if path.is_file() else ""
    return {archive: checksum} if archive and checksum else {}


def install_plugins(
    pulumi: Path, plugins: Iterable[Plugin], report: Callable[[str], None], *, are_required: bool = False
) -> None:
    """Install the plugins that are neither verified nor on PATH. Raises ToolError, as for a wrong checksum.

    Unless they ``are_required``, an impossible download is only reported, because a stack needs at most two plugins.
    """
    host = sources.download_host()
    if host is None:
        return
    for plugin in plugins:
        if shutil.which(f"pulumi-resource-{plugin.name}"):
            continue
        if is_verified(plugin):  # perhaps for another project
            with suppress(OSError):  # a read-only project
                sources.record_checksums(_receipt(plugin), pinned_checksums(), report)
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
    known = sources.known_checksums(pins)
    for plugin in PLUGINS:
        if missing := [name for name in plugin.archives().values() if name not in known]:
            report(f"==> reading the checksums of the plugin {plugin.name} for other platforms, once")
            sources.record_or_warn({name: plugin.published_checksum(host, name) for name in missing}, pins, report)


def _install(pulumi: Path, plugin: Plugin, host: str, report: Callable[[str], None]) -> str:
    """Install a plugin, or return why it cannot be downloaded and what to do."""
    name, pins = plugin.archives().get(sources.current_platform()), pinned_checksums()
    if name is None:
        return (
            f"there is none for {sources.current_platform()}; install it yourself, and set {DOWNLOADS_VARIABLE} to off"
        )
    expected = sources.known_checksums(pins).get(name)
    if expected is None and sources.is_mirror(host):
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
            require_checksum(name, actual, expected, sources.origin(name, pins))
        arguments = ["plugin", "install", "resource", plugin.name, plugin.version, "--reinstall", f"--file={archive}"]
        result = Launch([str(pulumi), *arguments], {**os.environ, **NO_UPDATE_CHECK}).capture()
    if result.returncode:
        raise ToolError(f"Pulumi cannot install {name}: {result.stderr.strip()}")
    (plugin.folder / RECEIPT).write_text(f"{actual}\n", encoding="utf-8")
    sources.record_or_warn({name: actual}, pins, report)
    return ""


NO_ACQUISITION = "PULUMI_DISABLE_AUTOMATIC_PLUGIN_ACQUISITION"
_PLUGIN_KINDS = frozenset({"resource", "language", "analyzer", "converter", "tool"})
"""The words after ``plugin install`` that select a single plugin."""
_CHECKSUMS_TIMEOUT = 30.0  # seconds


def prepare_downloads(pulumi: Path, arguments: Sequence[str], project: Path) -> dict[str, str]:
    """Install what ``pulumi ARGUMENTS`` would download, and return the variables that stop it. Raises ToolError."""
    words = [word for flag, word in parse_arguments(arguments) if not flag]
    flags = {*flag_names(arguments)}
    if is_simulated() or not words or flags & {"-h", "--help"}:  # the lab has its own plugins, and downloads none
        return {}
    if starts_plugins(arguments):
        _require_environment(pulumi, project)
        _install_once(pulumi, project)
    elif words[0] == "install" or words[:2] == ["plugin", "install"]:
        is_named = bool(_PLUGIN_KINDS & {*words})
        with sources.use_project(project):
            if not flags & {"-f", "--file"}:  # If our download fails, Pulumi must not fetch the plugin unverified.
                requested = (plugin for plugin in PLUGINS if plugin.name in words or not is_named)
                install_plugins(pulumi, requested, _report, are_required=True)
            if words[0] == "plugin" and not is_named and is_project(project):
                _record_all_platforms()
    # `pulumi install` would create .venv with python3, which may be too old, even over a working one.
    defaults = {NO_ACQUISITION: "true"} | ({"PULUMI_PYTHON_CMD": sys.executable} if words[0] == "install" else {})
    return {name: os.environ.get(name) or value for name, value in defaults.items()}


@cache
def _install_once(pulumi: Path, project: Path) -> None:
    """Do not wait for an unreachable server again each time that a command runs Pulumi."""
    with sources.use_project(project):
        install_plugins(pulumi, PLUGINS, _report)


def _record_all_platforms() -> None:
    """Record what another machine needs to download Pulumi and the plugins from a mirror. Raises ToolError."""
    host, pins = sources.download_host(), PULUMI.pinned_checksums()
    if host is None or sources.is_mirror(host) or PULUMI.release is None:
        return
    try:
        if {*PULUMI.release.archives(PULUMI.version).values()} - sources.known_checksums(pins).keys():
            published = published_checksums(PULUMI.release, PULUMI.version, host, _CHECKSUMS_TIMEOUT)
            record_published(published, pins, _report)
        record_plugins(host, _report)
    except UnavailableError as error:
        raise ToolError(f"cannot record all checksums in {RECORD}: {error}; run this command again") from None


def _report(line: str) -> None:
    write_message(line, sys.stderr)


def _require_environment(pulumi: Path, project: Path) -> None:
    """Raise ToolError if the real language host would create the project's .venv, or if its Python is too old.

    The host would add the newest pip, setuptools and wheel without hashes, and run pip with the stack's secrets.
    """
    if not (project / LOCK_FILE).exists():
        return
    if problem := describe_older_python(project):
        raise ToolError(problem)
    if any(project.glob(".venv/*")) or not find_language_host(pulumi):
        return
    if b"virtualenv: .venv" in (project / "Pulumi.yaml").read_bytes():
        problem = f"{project} has no .venv, and Pulumi would fill one with unverified packages"
        raise ToolError(f"{problem}; run `talos-stacks setup`")


PLUGIN_PACKAGES = {plugin.name: plugin.distribution for plugin in PLUGINS}
"""The Python SDK of each provider. Its version determines the plugin's version."""


def find_plugin(name: str = "talos") -> Path | None:
    """Return a provider's plugin from PATH, or else the matching version that Pulumi installed, or else None."""
    program = f"pulumi-resource-{name}"
    if path := shutil.which(program):
        return Path(path)
    installed = plugin_cache() / f"resource-{name}-v{package_version(name)}" / program
    return installed if os.access(installed, os.X_OK) else None


def package_version(name: str = "talos") -> str:
    """Return the version of a provider's SDK, which is also its plugin's, or "" if the SDK is not installed."""
    try:
        return version(PLUGIN_PACKAGES[name])
    except PackageNotFoundError:
        return ""
