"""`talos-stacks etcd decrypt`: a snapshot in clear, checked, as etcdutl and a rehearsal read it."""

import argparse
import os
from pathlib import Path

from talos_stacks.cli import backend
from talos_stacks.cli.cluster_context import answered, topology_of
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.options import Parsers, command, one, stack_option
from talos_stacks.cli.terminal import say
from talos_stacks.lifecycle.snapshots.encryption import Sealed
from talos_stacks.lifecycle.snapshots.settings import IDENTITY, place_of
from talos_stacks.lifecycle.snapshots.storage import Place

_ABOUT = """Fetches a snapshot, decrypts it with the identity of the stack, checks it against the hash at its end, and
writes it into a new file that only you can read. It has every Secret of the cluster: remove it when you are done.
`make rehearse STACK=… SNAPSHOT=…` does that by itself."""
_EPILOG = """examples:
  talos-stacks etcd decrypt s3://backups/prod/prod-20261201T120000Z.db.age prod.db --stack prod
  etcdutl snapshot status prod.db"""


def add(parsers: Parsers) -> None:
    """Put the command into the table."""
    parser = command(parsers, "decrypt", run, summary="write a snapshot in clear", about=_ABOUT, epilog=_EPILOG)
    stack_option(parser, "PULUMI_STACK, else lab")
    parser.add_argument("snapshot", metavar="SNAPSHOT", help="a file or an s3:// URL")
    parser.add_argument("file", type=Path, metavar="FILE", help="where to write it; nothing may be there")
    identity_option(parser)


def identity_option(parser: argparse.ArgumentParser) -> None:
    """Add --identity."""
    parser.add_argument("--identity", type=Path, metavar="FILE", help="an age identity, in place of the stack's")


def identity_in(file: Path) -> str:
    """Return what a file of identities says; raises CliError."""
    try:
        return file.read_text(encoding="utf-8")
    except (OSError, UnicodeDecodeError):
        raise CliError(f"{file} cannot be read; name a file that age-keygen wrote") from None


def run(options: argparse.Namespace) -> int:
    """Check it first, then write it."""
    stack = one(options)
    backup = topology_of(stack).backup
    place = place_of(backup, Path()) if backup else Place("", Path())
    identity = identity_in(options.identity) if options.identity else backend.config(stack).get(IDENTITY, "")
    return answered(lambda: _decrypt(place, options.snapshot, identity, options.file))


async def _decrypt(place: Place, source: str, identity: str, target: Path) -> int:
    with place.reading(source) as file:
        sealed = Sealed(file, identity)
        database = sealed.check()
        with os.fdopen(os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as clear:
            async for piece in sealed.pieces():
                clear.write(piece)
    say(f"{target}: {database.size} bytes, sha256 {database.sha256[:16]}")
    return 0
