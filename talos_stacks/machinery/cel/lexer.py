"""Split a CEL expression into tokens."""

import re

_TOKEN = re.compile(
    r"""\s*+(?://[^\n]*+\s*+)*+(?:
    (?P<float>(?:[0-9]+\.[0-9]+(?:[eE][-+]?[0-9]+)?|[0-9]+[eE][-+]?[0-9]+|\.[0-9]+(?:[eE][-+]?[0-9]+)?))
    |(?P<uint>(?:0x[0-9a-fA-F]+|[0-9]+)[uU])
    |(?P<int>0x[0-9a-fA-F]+|[0-9]+)
    |(?P<text>[bBrR]{0,2}(?:\"\"\"(?:\\.|[^\\])*?\"\"\"|'''(?:\\.|[^\\])*?'''|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])*'))
    |(?P<name>[A-Za-z_][A-Za-z0-9_]*)
    |(?P<sign>\|\||&&|==|!=|<=|>=|[-+*/%<>!?:.,()\[\]{}])
    )""",
    re.VERBOSE | re.DOTALL,
)
_COMMENT = re.compile(r"\s*(?://[^\n]*\s*)+")


_RAW = re.compile(r"[bB]?[rR]")
_ESCAPE = re.compile(r"""\\(?:[abfnrtv"'`?\\]|[xX][0-9a-fA-F]{2}|u[0-9a-fA-F]{4}|U[0-9a-fA-F]{8}|[0-3][0-7]{2})""")


class CelError(Exception):
    """A syntax or name error in a CEL expression."""


def tokenize(text: str) -> list[tuple[str, str]]:
    """Return the kind and text of each token, followed by an end token. Raises CelError for invalid input."""
    result: list[tuple[str, str]] = []
    position, end = 0, len(text.rstrip())
    while position < end:
        match = _TOKEN.match(text, position)
        if match is None and _COMMENT.fullmatch(text, position):
            break
        if match is None:
            raise CelError(f'invalid token "{text[position:].strip()[:10]}"')
        if match.lastgroup == "text" and not _has_valid_escapes(match["text"]):
            raise CelError(f'invalid escape sequence in "{match["text"][:10]}"')
        result.append((str(match.lastgroup), match[str(match.lastgroup)]))
        position = match.end()
    return [*result, ("end", "")]


def _has_valid_escapes(text: str) -> bool:
    """Return whether a string literal is raw, or all of its backslashes start valid escape sequences."""
    return bool(_RAW.match(text)) or "\\" not in _ESCAPE.sub("", text)
