"""`talos-stacks etcd decrypt`: verify a snapshot and write it in plaintext, for etcdutl or a rehearsal."""

import argparse
import os
from pathlib import Path

from talos_stacks.cli import backend
from talos_stacks.cli.cluster_context import answered, topology_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import SINGLE_STACK, Parsers, command, one, stack_option
from talos_stacks.cli.terminal import say
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, place_of
from talos_stacks.lifecycle.snapshots.storage import Place

_ABOUT = """Fetch a snapshot, decrypt it with the stack's age identity, verify its hash, and write it to a new file
that only you can read. The file contains every Secret of the cluster, so delete it when you are done.
`make rehearse STACK=… SNAPSHOT=…` does all of this for you."""
_EPILOG = """examples:
  talos-stacks etcd decrypt s3://backups/prod/prod-20261201T120000Z.db.age prod.db --stack prod
  etcdutl snapshot status prod.db"""


def add(parsers: Parsers) -> None:
    """Register the command."""
    parser = command(parsers, "decrypt", run, summary="verify and decrypt a snapshot", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, SINGLE_STACK)
    parser.add_argument("snapshot", metavar="SNAPSHOT", help="a file or an s3:// URL")
    parser.add_argument("file", type=Path, metavar="FILE", help="the output file, which must not exist")
    identity_option(parser)


def identity_option(parser: argparse.ArgumentParser) -> None:
    """Add --identity."""
    parser.add_argument(
        "--identity", type=Path, metavar="FILE", help="decrypt with this age identity instead of the stack's"
    )


def identity_in(file: Path) -> str:
    """Return the content of an age identity file. Raises CliError."""
    try:
        return file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError):
        raise CliError(f"cannot read {file}; pass a file written by age-keygen") from None


def run(options: argparse.Namespace) -> int:
    """Verify the snapshot, then write it."""
    stack = one(options)
    backup = topology_of(stack).backup
    storage = place_of(backup, Path()) if backup else Place("", Path())
    identity = identity_in(options.identity) if options.identity else backend.config(stack).get(IDENTITY, "")
    return answered(lambda: _decrypt(storage, options.snapshot, identity, options.file))


async def _decrypt(storage: Place, source: str, identity: str, target: Path) -> int:
    with storage.reading(source) as file:
        snapshot = Sealed(file, identity)
        database = snapshot.check()
        with os.fdopen(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as output:
            async for chunk in snapshot.pieces():
                output.write(chunk)
    say(f"{target}: {database.size} bytes, sha256 {database.sha256[:16]}")
    return 0
