"""The keys of a stack's configuration: what patches and the platform ask for, and what is there."""

from collections.abc import Iterator

from talos_stacks.cli.stackfile import StackFile
from talos_stacks.findings import NOTHING, Finding, nearest
from talos_stacks.lifecycle.snapshots.settings import IDENTITY
from talos_stacks.machineconfig import Plan
from talos_stacks.migration.secrets_source import STORED, TOKEN
from talos_stacks.project import PROJECT
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.scaleway.foundation import SECRETS
from talos_stacks.topology.stackfile import KEYS, PARTS

_UNREAD = "is a key that nothing reads"


def key_faults(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Misspelt keys, of the file's own too. A stack without a cluster has no plan."""
    for key in file.strange:
        near = nearest(key, KEYS)
        yield Finding.at(
            (key,), NOTHING, "is not a key of a stack file", f"write {near} or take it out" if near else "take it out"
        )
    for key, near in _unread(file, plan):
        if near:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNREAD, f"write {PROJECT}:{near} or take it out")


def missing_secrets(file: StackFile, plan: Plan) -> Iterator[Finding]:
    """Secrets that patches ask for and the stack does not have.

    Credentials of the platform may be missing: a stack file can be checked before they are there.
    """
    credentials = PLATFORMS[plan.topology.platform.kind].cluster_secrets
    for name, source in sorted(plan.secrets.items()):
        if name not in credentials and file.lacks(name):
            cure = f"set it with `pulumi config set --secret {name} --stack {file.name}`"
            yield Finding.at((f"{PROJECT}:{name}",), NOTHING, f"is missing, and {source} asks for it", cure)


def key_warnings(file: StackFile, plan: Plan | None) -> Iterator[Finding]:
    """Keys that nothing reads: left over, or set before the patch that will ask for them."""
    for key, near in _unread(file, plan):
        if not near:
            yield Finding.at((f"{PROJECT}:{key}",), NOTHING, _UNREAD, "take it out")


def _unread(file: StackFile, plan: Plan | None) -> Iterator[tuple[str, str]]:
    """Keys that nothing reads, each with the known one that it may be a slip of."""
    known = {*PARTS, *(SECRETS if "foundation" in file.config else ())}
    if plan:
        known |= {IDENTITY, *plan.secrets, *PLATFORMS[plan.topology.platform.kind].secrets}
        known |= {STORED, TOKEN} if plan.topology.secrets.import_from is not None else set()
    for key in file.config if plan is None or plan.is_complete else ():
        if key not in known and ":" not in key:
            yield key, nearest(key, known)
