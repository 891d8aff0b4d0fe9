"""Decrypt the states of several stacks in the background. This module must be quick to import."""

import os
from collections.abc import Collection, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.engine import backend
from talos_stacks.engine.passphrase import ask_for_passphrase
from talos_stacks.project import StackRef

_AT_ONCE = min(16, 2 * (os.cpu_count() or 1) + 1)
"""Pulumi derives each stack's key, which keeps a core busy. More processes would slow down the command's own work."""


@dataclass(frozen=True)
class Export:
    """A stack's decrypted resources, or the reason why they cannot be read."""

    resources: backend.Resources = field(default=(), repr=False)
    error: str = ""
    is_missing: bool = False

    def result(self) -> backend.Resources:
        """Return the resources. Raises CliError."""
        if self.error:
            raise CliError(self.error)
        return self.resources


@contextmanager
def exporting(folder: Path, names: Collection[str]) -> Iterator[dict[str, Export]]:
    """Run Pulumi during the block. Afterwards the yielded dict has each stack's export, and no thread is left."""
    for name in names:
        ask_for_passphrase(name, folder)
    exports: dict[str, Export] = {}
    pool = ThreadPoolExecutor(_AT_ONCE)
    try:
        futures = {name: pool.submit(_export, StackRef(name, folder / f"Pulumi.{name}.yaml")) for name in names}
        yield exports
        exports.update((name, future.result()) for name, future in futures.items())
    finally:
        pool.shutdown(cancel_futures=True)


def _export(stack: StackRef) -> Export:
    try:
        return Export(backend.decrypted_resources(stack))
    except CliError as error:
        return Export(error=str(error), is_missing=isinstance(error, backend.MissingStackError))
