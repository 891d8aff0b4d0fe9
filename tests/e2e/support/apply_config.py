"""What an operator does with ``talosctl apply-config``: ``apply_config.py TALOSCONFIG DRY_RUN ADDRESS=FILE ...``."""

import asyncio
import sys
from pathlib import Path

from talos_stacks.cli.running_configs import talosconfig
from talos_stacks.clients.talos import Client
from tests.e2e.support.rehearsal import Rehearsal


def apply_config(rehearsal: Rehearsal, config: Path, *files: str, dry_run: bool = False) -> str:
    """Give machines their files, each as ADDRESS=FILE, and return what they say."""
    return rehearsal.command(sys.executable, __file__, str(config), "yes" if dry_run else "", *files)


async def main(config: str, dry_run: str, *files: str) -> None:
    """Do that inside of the lab."""
    credentials = talosconfig(Path(config))
    for address, file in (each.split("=", 1) for each in files):
        async with Client(address, credentials, name=address) as client:
            sys.stdout.write((await client.apply(Path(file).read_text(), dry_run=bool(dry_run))).details + "\n")


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
