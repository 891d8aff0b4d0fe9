"""Find out whether a project's own files read a key that looks like a misplaced key of the stack file."""

import re
from collections.abc import Iterator
from pathlib import Path

_TEMPLATE_CODE = re.compile(r"\{\{.*?\}\}|\{%.*?%\}", re.DOTALL)
_DATA = re.compile(r"""\bdata\b(?:(?:\.get\(|\[)\s*["']([^"']+)["']|\.(\w+)\b(?!\())?""")


def reads_data_key(project: Path, key: str) -> bool:
    """Return whether a template may read a key of ``data``. One that uses ``data`` as a whole may read any."""
    code = (part for text in _texts(project, "patches/**/*.j2") for part in _TEMPLATE_CODE.findall(text))
    return any((match[1] or match[2] or key) == key for part in code for match in _DATA.finditer(part))


def reads_config_key(project: Path, key: str) -> bool:
    """Return whether a patch or the user's own program reads a config key."""
    call = re.compile(
        rf"""(?:\bsecret|\brequire\w*|\bget_\w+|(?i:config|cfg)\w*(?:\([^()]*\))?\.get)\(\s*["']{re.escape(key)}["']"""
    )
    return any(call.search(text) for text in _texts(project, "patches/**/*.j2", "*.py", "[!.]*/*.py", "src/*/*.py"))


def _texts(project: Path, *patterns: str) -> Iterator[str]:
    for path in (path for pattern in patterns for path in project.glob(pattern)):
        if path.is_file():
            yield path.read_text(encoding="utf-8", errors="replace")
