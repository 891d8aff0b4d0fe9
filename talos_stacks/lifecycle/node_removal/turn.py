"""Tell the provider that Pulumi may now delete a program's own machine before it creates the next one.

Pulumi runs no hook before such a deletion. But it first diffs each resource that has an input from the machine, with
that input unknown (``calculateDependentReplacements`` in pkg/resource/deploy/step_generator.go), and deletes nothing
if a diff fails. So the Membership's diff fails unless the program holds this lock.
"""

import hashlib
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from filelock import BaseFileLock, FileLock, Timeout

from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.node.quorum_lock import release_and_remove
from talos_stacks.state.properties import MACHINE


@contextmanager
def machine_turn(membership: Mapping[str, Any]) -> Iterator[None]:
    """Allow the deletion of the machine in a Membership's outputs. The permission ends with this process too."""
    lock = _lock(membership)
    try:
        with suppress(Timeout):  # A preview runs beside this process.
            lock.acquire()
        yield
    finally:
        release_and_remove(lock)


def require_turn(membership: Mapping[str, Any]) -> None:
    """Raise OperationError unless the program allows the deletion."""
    lock = _lock(membership)
    try:
        lock.acquire()
    except Timeout:
        return
    release_and_remove(lock)
    raise OperationError(
        f"{membership['node']}: Pulumi would delete its machine before it creates the new one, and the cluster cannot"
        " do without the node now. If the machine has delete_before_replace=True, replace only one machine per update,"
        " and none that is held, is the only control plane or has the endpoint's address. Otherwise an input of the"
        " machine is replaced, so give that resource delete_before_replace=False"
        " (docs/how-to/own-machines.md#replace-a-machine)"
    )


def _lock(membership: Mapping[str, Any]) -> BaseFileLock:
    key = " ".join(str(membership.get(name)) for name in ("node", "address", MACHINE))
    name = hashlib.sha256(key.encode()).hexdigest()[:16]
    return FileLock(Path(tempfile.gettempdir(), f"talos-stacks-{name}-turn.lock"), mode=0o666, blocking=False)
