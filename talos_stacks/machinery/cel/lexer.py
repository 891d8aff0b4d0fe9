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


_CONTROL_CHARACTERS = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))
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


def unquote(token: str) -> str | bytes:
    """Return the value of a string or bytes literal. Raises CelError."""
    quoted = token.lstrip("bBrR")
    is_bytes = "b" in token.removesuffix(quoted).lower()
    width = 3 if quoted.startswith(('"""', "'''")) else 1
    text = quoted[width:-width]
    try:
        if is_bytes:
            text = text.encode().decode("latin-1")  # one character for each byte, as an escape yields
        if not _RAW.match(token):
            text = _ESCAPE.sub(_unescape, text)
        return text.encode("latin-1") if is_bytes else text.encode().decode()  # a surrogate does not encode
    except (ValueError, OverflowError):
        raise CelError(f'invalid escape sequence in "{token[:10]}"') from None


def _unescape(match: re.Match[str]) -> str:
    code = match[0][1:]
    if len(code) == 1:
        return _CONTROL_CHARACTERS.get(code, code)
    return chr(int(code, 8) if code.isdigit() else int(code[1:], 16))


def _has_valid_escapes(text: str) -> bool:
    """Return whether a string literal is raw, or all of its backslashes start valid escape sequences."""
    return bool(_RAW.match(text)) or "\\" not in _ESCAPE.sub("", text)
