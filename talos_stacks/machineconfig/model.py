"""What comes out of a rendering."""

from collections.abc import Iterable
from dataclasses import dataclass, field, replace

from talos_stacks.findings import Finding


@dataclass(frozen=True)
class Patch:
    """One rendered file of `patches/` for one node: valid input of Talos's strategic merge.

    `source` is the file's path below `patches/`. `secrets` are the names it asked for with `secret("name")`:
    the text has placeholders for their values until they are put in. `lines` says which line of the
    file each line of the text came from.
    """

    source: str
    text: str = field(repr=False)
    secrets: frozenset[str] = frozenset()
    lines: tuple[int, ...] = field(default=(), repr=False)
    deprecations: tuple[Finding, ...] = field(default=(), repr=False, compare=False)
    """A warning for each deprecated template variable that the file used."""

    @property
    def file(self) -> str:
        """The file's path below the project's folder."""
        return in_patches(self.source)

    @property
    def is_secret(self) -> bool:
        """Whether it asks for any secret."""
        return bool(self.secrets)

    def line(self, line: int | None) -> int | None:
        """The file's line behind a line of the text; both count from 1."""
        if line is None or not self.lines:
            return line
        return self.lines[min(line, len(self.lines)) - 1]


def in_patches(source: str) -> str:
    """The path of a file below the project's folder by its path below `patches/`."""
    return f"patches/{source}"


def withheld(finding: Finding, message: str, patches: Iterable[Patch]) -> Finding:
    """The same place of one of the patches, with real secrets, in words that hold none of them."""
    names = {name for patch in patches if patch.file == finding.place.file for name in patch.secrets}
    whose = " or ".join(sorted(names)) or "the secret"
    return replace(finding, message=message, cure=f"give {whose} a value of the form that the patch expects", value="")
