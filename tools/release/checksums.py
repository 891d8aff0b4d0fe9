"""Pin the SHA-256 of every archive that talos-stacks downloads: ``python -m tools.release.checksums``."""

import sys
from collections.abc import Iterable

from talos_stacks.pulumi_cli.tools import Tool, ToolError
from talos_stacks.pulumi_cli.tools.download import published_checksums
from talos_stacks.pulumi_cli.tools.release import PINNED_CHECKSUMS
from talos_stacks.pulumi_cli.tools.settings import DOWNLOADS_VARIABLE, download_host
from talos_stacks.pulumi_cli.tools.transfer import UnavailableError
from talos_stacks.simulator.tools import OLDER_ETCD, TOOLS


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
            if tool.pinned_checksums().get(name, published[name]) != published[name]:
                raise ToolError(f"the published checksum of {name} differs from the pinned one; find out why")
        (tool.folder / PINNED_CHECKSUMS).write_text("".join(f"{published[name]}  {name}\n" for name in archives))


if __name__ == "__main__":
    try:
        if not (mirror := download_host()):
            sys.exit(f"{DOWNLOADS_VARIABLE} is off; unset it to read the published checksums")
        pin([*TOOLS.values(), OLDER_ETCD], mirror)
    except (ToolError, UnavailableError) as error:
        sys.exit(str(error))
