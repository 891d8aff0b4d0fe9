"""A stack by its name and the place of its file: enough to ask the engine about it."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class Stack:
    """Its file may not be read yet."""

    name: str
    path: Path

    @property
    def folder(self) -> Path:
        """The checkout."""
        return self.path.parent
