"""The vote that etcd can spare is spent once, though the program and its provider are two processes: docs/adr/0033."""

import hashlib
import tempfile
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

from filelock import FileLock, Timeout

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.clients.talos.pool import Machine


@asynccontextmanager
async def spare_vote(machine: Machine, credentials: Credentials, patience: Patience) -> AsyncIterator[None]:
    """Hold a cluster's lock, from before the arithmetic's yes until others can see the machine go. Raises NotReady.

    The system releases it when its holder is killed.
    """
    name = hashlib.sha256(credentials.ca).hexdigest()[:16]
    lock = FileLock(Path(tempfile.gettempdir(), f"talos-stacks-{name}.lock"), mode=0o666, blocking=False)

    async def take() -> Unmet | None:
        try:
            lock.acquire()
        except Timeout:
            return Unmet("another control plane is about to go down", "run `up` again when that is back", "its turn")
        return None

    try:
        await until_met(machine, take, patience)
        yield
    finally:
        lock.release()
