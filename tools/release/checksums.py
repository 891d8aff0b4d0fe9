"""Pin every archive and image that talos-stacks downloads: ``python -m tools.release.checksums``.

With ``--check``, it downloads nothing, and fails if a pin is missing.
"""

import argparse
import sys
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

from talos_stacks.engine.tools import Tool, ToolError, plugins
from talos_stacks.engine.tools.download import UnavailableError, published_checksums
from talos_stacks.engine.tools.sources import GITHUB, PINNED_CHECKSUMS, format_checksums, read_pins
from talos_stacks.simulator.tools import OLDER_ETCD, TOOLS
from tools.release.images import pin_images, unpinned_images

_ROOT = Path(__file__).resolve().parents[2]
_TOOLS = (*TOOLS.values(), OLDER_ETCD)


def pin(tools: Iterable[Tool], host: str) -> None:
    """Copy the published checksums to each tool's folder. Raises ToolError if one is missing or has changed."""
    for tool in tools:
        if not tool.release:
            continue
        published = published_checksums(tool.release, tool.version, host, timeout=30)
        archives = tool.release.archives(tool.version).values()
        for name in archives:
            if name not in published:
                raise ToolError(f"{name} has no published checksum; compare the Release of {tool.name} with its files")
        _write_pins(tool.folder, {name: published[name] for name in archives})


def pin_plugins(host: str) -> None:
    """Download each plugin's archives, and pin their checksums. Raises UnavailableError, or ToolError for a change."""
    archives = ((plugin, name) for plugin in plugins.PLUGINS for name in plugin.archives().values())
    checksums = {name: plugin.published_checksum(host, name) for plugin, name in archives}
    _write_pins(plugins.PINS_FOLDER, checksums)


def _write_pins(folder: Path, checksums: Mapping[str, str]) -> None:
    for name, pinned in read_pins(folder).items():
        if checksums.get(name, pinned) != pinned:
            raise ToolError(f"the published checksum of {name} differs from the pinned one; find out why")
    (folder / PINNED_CHECKSUMS).write_text(format_checksums(checksums))


def required_archives() -> Iterator[tuple[Path, str]]:
    """Yield each archive that a release must pin, after the folder of its pin."""
    for tool in _TOOLS:
        if tool.release:
            yield from ((tool.folder, name) for name in tool.release.archives(tool.version).values())
    for plugin in plugins.PLUGINS:
        yield from ((plugins.PINS_FOLDER, name) for name in plugin.archives().values())


def _check() -> None:
    missing = [name for folder, name in required_archives() if name not in read_pins(folder)]
    missing += unpinned_images(_ROOT)
    if missing:
        heading = "a release needs pins for these downloads; run `python -m tools.release.checksums`, and commit them:"
        raise ToolError("\n  ".join([heading, *missing]))


def _pin_all() -> None:
    pin(_TOOLS, GITHUB)  # never from a mirror
    pin_plugins(GITHUB)
    pin_images(_ROOT)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--check", action="store_true", help="list the missing pins")
    try:
        if not parser.parse_args().check:
            _pin_all()
        _check()
    except (ToolError, UnavailableError) as error:
        sys.exit(str(error))
