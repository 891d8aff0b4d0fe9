"""`talos-stacks etcd decrypt`: verify a snapshot and write it in plaintext, for etcdutl or a rehearsal."""

import os
from collections.abc import Iterable, Iterator
from typing import BinaryIO
lazy from dataclasses import replace
lazy from pathlib import Path

import click

from talos_stacks.cli.decorators import PATH, SINGLE_STACK, command, stack_option
lazy from talos_stacks.cli.options import Options, selected_stack
lazy from talos_stacks.core.console.terminal import print_result
lazy from talos_stacks.core.errors import CliError
lazy from talos_stacks.engine import backend, stack_state
lazy from talos_stacks.engine.cluster.context import load_topology, run_async
lazy from talos_stacks.engine.destroy.snapshot import read_kept_secrets
lazy from talos_stacks.engine.stack_file import StackFile
lazy from talos_stacks.engine.stack_state import export_if_possible, with_program_topology
lazy from talos_stacks.lifecycle.snapshots.content import SnapshotVerifier
lazy from talos_stacks.lifecycle.snapshots.encryption import SnapshotFile
lazy from talos_stacks.lifecycle.snapshots.settings import OwnKeys, storage_for
lazy from talos_stacks.lifecycle.snapshots.storage import MissingKeyError, SnapshotStorage
lazy from talos_stacks.migration.secrets_source import secrets_source
lazy from talos_stacks.project.git_ignore import keep_out_of_git
lazy from talos_stacks.topology import Topology
lazy from talos_stacks.topology.secret_names import SNAPSHOT_IDENTITY_KEY

_ABOUT = """Fetch a snapshot, decrypt it with the stack's own key, verify its hash, and write it to a new file
that only you can read. The file contains every Secret of the cluster, so delete it when you are done.
`talos-stacks rehearse --stack … --snapshot …` does all of this for you."""
_EPILOG = """examples:
  talos-stacks etcd decrypt s3://backups/prod/prod-20261201T120000Z.db.age prod.db --stack prod
  etcdutl snapshot status prod.db"""


identity_option = click.option(
    "--identity", type=PATH, metavar="FILE", help="decrypt with this age identity instead of the stack's"
)


def read_identity(file: Path) -> str:
    """Return the content of an age identity file. Raises CliError."""
    try:
        return file.read_text(encoding="utf-8")
    except OSError, UnicodeDecodeError:
        raise CliError(f"cannot read {file}; pass a file written by age-keygen") from None


@command("decrypt", short_help="verify and decrypt a snapshot", help=_ABOUT, epilog=_EPILOG)
@stack_option(SINGLE_STACK)
@click.argument("snapshot", help="a file or an s3:// URL")
@click.argument("file", type=PATH, help="the output file, which must not exist")
@identity_option
def run(options: Options, snapshot: str, file: Path, identity: Path | None) -> int:
    stack = with_program_topology(selected_stack(options), export_if_possible)
    topology = load_topology(stack)
    storage = storage_for(topology, Path())
    if identity:
        identities = iter([read_identity(identity)])
    else:
        identities = _own_identities(stack, topology, replace(storage, to=snapshot.rpartition("/")[0] or "."))
    return run_async(lambda: _decrypt(storage, snapshot, identities, file))


def _own_identities(stack: StackFile, topology: Topology, beside: SnapshotStorage) -> Iterator[str]:
    """Yield the stack's identities, and then those of its destroyed clusters, whose secrets are beside the snapshot."""
    config = backend.secret_config(stack)
    source = secrets_source(topology, stack.folder, config)
    yield OwnKeys(source.etcd_ca if source else None, config.get(SNAPSHOT_IDENTITY_KEY, "")).identity
    if deployed := stack_state.read_if_available(stack):
        yield OwnKeys(deployed.bundle.etcd, former_etcd_cas=deployed.former_etcd_cas).identity
    for bundle in read_kept_secrets(backend.pulumi_stack(stack), beside):
        yield OwnKeys(bundle.etcd).identity


def _open(file: BinaryIO, identities: Iterable[str]) -> tuple[SnapshotFile, SnapshotVerifier]:
    """Verify the snapshot with the first identity that decrypts it. Raises SnapshotError."""
    errors = []
    for identity in identities:
        snapshot = SnapshotFile(file, identity)
        try:
            return snapshot, snapshot.check()
        except MissingKeyError as error:
            errors.append(error)
    raise errors[-1]


async def _decrypt(storage: SnapshotStorage, source: str, identities: Iterable[str], target: Path) -> int:
    with storage.reading(source) as file:
        snapshot, database = _open(file, identities)
        if not target.exists() and target.parent.is_dir():  # otherwise it cannot be created
            keep_out_of_git(target)
        descriptor = os.open(target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        try:
            with os.fdopen(descriptor, "wb") as output:
                async for chunk in snapshot.chunks():
                    output.write(chunk)
        except BaseException:
            target.unlink()  # a part of the plaintext is of no use, and would block the next attempt
            raise
    print_result(f"{target}: {database.size} bytes, sha256 {database.sha256[:16]}")
    return 0
