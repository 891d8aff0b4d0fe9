"""A reference to a stack, which is all that running Pulumi on it requires."""

from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True)
class StackRef:
    """A stack's name and the path of its file, which may not have been read yet."""

    name: str
    path: Path

    @property
    def folder(self) -> Path:
        """The project folder."""
        return self.path.parent
