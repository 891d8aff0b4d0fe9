"""The user's own program and templates: whether a project has them, and which keys they read."""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path

from talos_stacks.project import DATA
from talos_stacks.project.lock import digest

PROGRAM = "__main__.py"
_EARLIER_PROGRAMS = ("3ffecba491a859ae", "988725e554e77080")
"""The digests of the programs that earlier releases wrote into projects. Add one when ``__main__.py`` changes."""
_MODULES = ("*.py", "[!.]*/*.py", "src/*/*.py")
_TEMPLATE_CODE = re.compile(r"\{\{.*?\}\}|\{%.*?%\}", re.DOTALL)
_DATA = re.compile(r"""\bdata\b(?:(?:\.get\(|\[)\s*["']([^"']+)["']|\.(\w+)\b(?!\())?""")


def has_own_program(folder: Path) -> bool:
    """Return whether a project may run a program that the user has written, which can be an inline one."""
    return any(folder.glob("*.py")) and not is_standard_program(folder)


def is_standard_program(path: Path) -> bool:
    """Return whether the program in a file or a folder deploys the stack files and nothing else."""
    own = path / PROGRAM if path.is_dir() else path
    return own.is_file() and digest(own.read_bytes()) in (*_EARLIER_PROGRAMS, digest((DATA / PROGRAM).read_bytes()))


def reads_data_key(project: Path, key: str, patches: Mapping[str, str]) -> bool:
    """Return whether a template may read a key of ``data``. One that uses ``data`` as a whole may read any.

    ``patches`` has the texts of the program's patches by path.
    """
    given = (text for source, text in patches.items() if source.endswith(".j2"))
    code = (part for text in (*_texts(project, "patches/**/*.j2"), *given) for part in _TEMPLATE_CODE.findall(text))
    return any((match[1] or match[2] or key) == key for part in code for match in _DATA.finditer(part))


def reads_config_key(project: Path, key: str) -> bool:
    """Return whether a patch or the user's own program reads a config key."""
    call = re.compile(
        rf"""(?:\bsecret|\brequire\w*|\bget_\w+|(?i:config|cfg)\w*(?:\([^()]*\))?\.get)\(\s*["']{re.escape(key)}["']"""
    )
    return any(call.search(text) for text in _texts(project, "patches/**/*.j2", *_MODULES))


def _texts(project: Path, *patterns: str) -> Iterator[str]:
    for path in (path for pattern in patterns for path in project.glob(pattern)):
        if path.is_file():
            yield path.read_text(encoding="utf-8", errors="replace")
