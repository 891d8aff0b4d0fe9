"""Files that a person names on the command line."""

from pathlib import Path

from talos_stacks.cli.errors import CliError


def text_in(path: Path) -> str:
    """Return the text of a file, without a mark at its beginning; raises CliError where it is not UTF-8."""
    try:
        return path.read_text(encoding="utf-8-sig")
    except UnicodeDecodeError:
        raise CliError(f"{path} is not UTF-8 text: write it again as such") from None
