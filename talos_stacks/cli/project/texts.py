"""Read text files named on the command line."""

from pathlib import Path

from talos_stacks.cli.errors import CliError


def read_text_file(path: Path) -> str:
    """Return a file's text without a byte order mark. Raises CliError if it is not UTF-8."""
    try:
        return path.read_text(encoding="utf-8-sig")
    except UnicodeDecodeError:
        raise CliError(f"{path} is not UTF-8 text; convert it to UTF-8") from None
