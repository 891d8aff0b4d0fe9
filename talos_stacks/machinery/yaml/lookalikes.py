"""Explain a syntax error that comes from pasted text, or from a character that looks like a space or like nothing."""

import re
import unicodedata

from talos_stacks.machinery.problems import ConfigProblem

_SPACES = "[\u00a0\u2000-\u200d\u202f\u205f\u2060\u3000\ufeff]"
_LOOKALIKE = re.compile(f"^ *(\t)|({_SPACES})")
_FOREIGN_TEXT = {
    r"^```": "``` is a Markdown code fence, which is not part of the data; delete its lines",
    r"^(<{7} |={7}$|>{7} )": "the line is a Git conflict marker; resolve the conflict, and delete its markers",
    r"^ *[\u00a0\u2000-\u200b\u202f\u3000]": (
        "the line is indented with no-break or other special spaces, as in text from a web page; use ordinary spaces"
    ),
}
"""Lines that merging or pasting leaves in a file. The parser often fails only further down, and for another reason."""


def find_foreign_text(text: str) -> ConfigProblem | None:
    """Return a line that merging or pasting has left in a text that cannot be parsed. The problem quotes nothing."""
    for pattern, message in _FOREIGN_TEXT.items():
        if found := re.search(pattern, text, re.MULTILINE):
            return ConfigProblem(message, line=text.count("\n", 0, found.start()) + 1)
    return None


def separator_hint(value: object) -> str:
    """Return the fix for a string that would be a map or a list with an ordinary space, or "" for any other value."""
    match = re.search(f"(:|^-)({_SPACES})", value) if isinstance(value, str) else None
    return f'replace the {_describe(match[2])}, after "{match[1]}" with an ordinary space' if match else ""


def _describe(character: str) -> str:
    return f"U+{ord(character):04X}, {unicodedata.name(character).lower()}"


def describe_lookalike(text: str, line: int) -> str:
    """Return a remark to append to the error at ``line`` (from 1), or "" if there is no such character.

    The parser takes the character for part of a word, so it often fails only on the next line that has content.
    """
    lines = list(enumerate(text.split("\n")[:line], start=1))
    earlier = [(number, content) for number, content in lines[: line - 1] if content.strip(" \r")[:1] not in ("", "#")]
    for number, content in (*lines[line - 1 :], *earlier[-1:]):
        if match := _LOOKALIKE.search(content):
            if match[1]:
                return f" (line {number} is indented with a tab; use spaces)"
            return f" (line {number} has {_describe(match[2])}; retype the spaces on that line)"
    return ""
