"""Find the values of a project's encrypted files in the text that an import would write, also if they are encoded."""

import base64
import html
import json
import re
from bisect import bisect_right
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from itertools import accumulate, groupby
from urllib.parse import unquote, unquote_plus

from talos_stacks.core.secrets.masking import address_pattern
from talos_stacks.findings import Path
from talos_stacks.machineconfig.redaction import as_talos_writes

_Piece = tuple[int, int, str]
"""The start and end of a part of a text, and what that part decodes to."""

_LAYERS = 2
"""The number of nested encodings to undo, such as JSON in base64. Each one multiplies the work."""
_BACKSLASH = re.compile(
    r"(?:\\u[0-9A-Fa-f]{4})+|\\x[0-9A-Fa-f]{2}|\\U00(?:0[0-9A-Fa-f]|10)[0-9A-Fa-f]{4}|\\\r?\n[ \t]*|\\."
)
_CONTROL_CHARACTERS = dict(zip("0abtnvfreN_LP", "\0\a\b\t\n\v\f\r\x1b\x85\xa0\u2028\u2029", strict=True))
"""YAML's one-letter escapes, which include those of JSON."""
_PERCENT = re.compile(r"(?:%[0-9A-Fa-f]{2})+|\+")
_ENTITY = re.compile(r"&#?\w{1,32};")
_HEX = re.compile(r"[0-9A-Fa-f](?:(?::|\s*)[0-9A-Fa-f]){5,}")
_BASE32 = re.compile(r"[A-Z2-7]{5,}")
_BASE64_WORDS = (re.compile(r"[A-Za-z0-9]{4,}"), re.compile(r"[A-Za-z0-9+/]{4,}"))
_BASE64_LINES = re.compile(r"(?:[\w+/-]{16,}\s+|[\w+/-]+\r?\n\s*)*[\w+/-]+", re.ASCII)
"""Base64 in either alphabet that may be wrapped, and may follow other text such as the path of a URL."""
MIN_EMBEDDED = 3
"""A shorter value counts only as a whole text, because it would match everywhere."""
_MIN_INSIDE_WORD = 8
"""A shorter value counts only as a whole word."""
BOOLEANS = ("true", "false")
_SHORTENED = re.compile(r".{4,64}?(?=\.\.\.)")
"""The text before an ellipsis. Findings and Go's YAML library show only the start of a long value."""


@dataclass(frozen=True, repr=False)
class Decoding:
    """A text, and the pieces of its source that it was decoded from. The original text has no source."""

    text: str
    source: Decoding | None = None
    pieces: Sequence[_Piece] = ()

    def original_span(self, start: int, end: int) -> tuple[int, int]:
        """Return the part of the original text that a part of this text comes from."""
        if self.source is None:
            return start, end
        source = self.source.text
        return self.source.original_span(self._span_in(source, start)[0], self._span_in(source, end - 1)[1])

    @cached_property
    def _offsets(self) -> list[int]:
        return [0, *accumulate(len(decoded) for _, _, decoded in self.pieces)]

    def _span_in(self, source: str, position: int) -> tuple[int, int]:
        index = bisect_right(self._offsets, position) - 1
        start, end, decoded = self.pieces[index]
        exact = start + position - self._offsets[index]
        return (exact, exact + 1) if source[start:end] == decoded else (start, end)


def _decodings_of(text: str) -> list[Decoding]:
    """Return a text and everything that it may encode. Most results are noise, because the encoding is unknown."""
    by_text = {text: Decoding(text)}
    done = 0
    for _ in range(_LAYERS):
        sources, done = list(by_text.values())[done:], len(by_text)
        for source in sources:
            for pieces in _decode(source.text):
                if decoded := "".join(piece for _, _, piece in pieces):
                    by_text.setdefault(decoded, Decoding(decoded, source, pieces))
    return list(by_text.values())


def _decode(text: str) -> Iterator[list[_Piece]]:
    """Yield the pieces of a text once for each kind of escape, and once for all encodings of bytes."""
    yield list(_unescape(text, _BACKSLASH, _decode_backslash))
    yield list(_unescape(text, _PERCENT, unquote))
    yield list(_unescape(text, _PERCENT, unquote_plus))
    yield list(_unescape(text, _ENTITY, html.unescape))
    yield [(*run.span(), data.decode(errors="replace") + "\0") for run, data in _encoded_bytes(text)]


def _unescape(text: str, escape: re.Pattern[str], decode: Callable[[str], str]) -> Iterator[_Piece]:
    position = 0
    for match in escape.finditer(text):
        yield position, match.start(), text[position : match.start()]
        yield match.start(), match.end(), decode(match[0])
        position = match.end()
    yield position, len(text), text[position:]


def _decode_backslash(escape: str) -> str:
    letter, digits = escape[1], escape[2:]
    if letter in "\r\n":  # YAML continues the line
        return ""
    if not digits:
        return _CONTROL_CHARACTERS.get(letter, letter)
    return str(json.loads(f'"{escape}"')) if letter == "u" else chr(int(digits, 16))


def _encoded_bytes(text: str) -> Iterator[tuple[re.Match[str], bytes]]:
    """Yield each run of hex, base32 or base64 digits with its bytes, once for each digit that may be the first."""
    for run in _HEX.finditer(text):
        digits = re.sub(r"[:\s]", "", run[0])
        yield from ((run, bytes.fromhex(_pad(digits[skip:], 2, "0"))) for skip in range(2))
    for run in _BASE32.finditer(text):
        yield run, base64.b32decode(_pad(run[0], 8, "A"))
    for pattern in _BASE64_WORDS:  # a short value counts only without noise around it
        yield from ((run, base64.b64decode(_pad(run[0], 4, "A"))) for run in pattern.finditer(text))
    for run in _BASE64_LINES.finditer(text):
        digits = "".join(run[0].split()).replace("-", "+").replace("_", "/")
        for skip in range(min(4, len(digits) - 3)):
            yield run, base64.b64decode(_pad(digits[skip:], 4, "A"))


def _pad(digits: str, group: int, zero: str) -> str:
    return digits + zero * (-len(digits) % group)


class KnownSecrets:
    """Secret values by the name that they have in their encrypted file.

    A Boolean cannot be recognized by its value. It counts only under the key with which its name ends.
    """

    def __init__(self, values: Mapping[str, str]) -> None:
        self._values = {name: value for name, value in values.items() if value.strip() and value not in BOOLEANS}
        self._booleans = [(name, value) for name, value in values.items() if value in BOOLEANS]
        self._patterns = {
            name: re.compile("|".join(map(_pattern, _spellings(value)))) for name, value in self._values.items()
        }
        self._names_by_text: dict[str, list[str]] = {}

    def name_of(self, text: str) -> str | None:
        """Return the name of the secret that is exactly this text."""
        return next((name for name, value in self._values.items() if value == text), None)

    def is_at(self, path: Path, value: object) -> bool:
        """Return whether the scalar at a path of a config is or contains a secret."""
        return bool(self._booleans_under(str(path[-1]), value) or self.names_in(value))

    def booleans_at(self, field: str, value: object) -> list[str]:
        """Return the names of the secret Booleans that may be a field's value, but not those of another field."""
        names = self._booleans_under(field.rpartition(".")[2], value)
        return [name for name in names if _may_be_field(name, field)]

    def _booleans_under(self, key: str, value: object) -> list[str]:
        names = (name for name, own in self._booleans if own == str(value).lower())
        return [name for name in names if re.search(rf"[.:]{re.escape(key)}$", name.partition(" ")[0])]

    def names_in(self, value: object) -> list[str]:
        """Return the names of the secrets in a value at any depth, also escaped, indented or encoded."""
        if isinstance(value, Mapping | list | tuple):
            items = value.values() if isinstance(value, Mapping) else value
            return list(dict.fromkeys(name for item in items for name in self.names_in(item)))
        if isinstance(value, bool) or not self._patterns:
            return []
        text = str(value)
        if text not in self._names_by_text:  # decoding a large manifest takes seconds
            texts = [decoding.text for decoding in _decodings_of(text)]
            found = [name for name, pattern in self._patterns.items() if any(map(pattern.search, texts))]
            self._names_by_text[text] = found
        return list(self._names_by_text[text])

    def mask(self, message: str) -> str:
        """Return a message with ``(secret)`` in place of each secret, or of the start of one."""
        spans = [
            decoding.original_span(*match.span())
            for decoding in _decodings_of(message)
            for pattern in self._patterns.values()
            for match in pattern.finditer(decoding.text)
        ]
        for match in _SHORTENED.finditer(message):
            ends = (message[start : match.end()] for start in range(match.start(), match.end() - MIN_EMBEDDED))
            starts = (end for end in ends if any(value.startswith(end) for value in self._values.values()))
            spans.append((match.end() - len(next(starts, "")), match.end()))
        hidden = {index for span in spans for index in range(*span)}
        runs = groupby(enumerate(message), key=lambda item: item[0] in hidden)
        return "".join("(secret)" if is_hidden else "".join(char for _, char in run) for is_hidden, run in runs)


def _may_be_field(name: str, field: str) -> bool:
    """Return whether a secret's name has no v1alpha1 path, as that of a variable, or else has this one."""
    path = re.search(r"[.:]((?:machine|cluster)\.\S+)", name.partition(".yaml")[2] or name)
    return path is None or path[1] == field


def _spellings(value: str) -> set[str]:
    """Return a value as it is, trimmed, in YAML's single quotes, and as the lines that indenting leaves intact."""
    lines = (line.strip() for line in value.splitlines())
    whole = (value.strip(), value.replace("'", "''"), *as_talos_writes(value))
    return {*whole, *(line for line in lines if len(line) >= _MIN_INSIDE_WORD and "-----" not in line)}


def _pattern(value: str) -> str:
    escaped = r"\s+".join(map(re.escape, re.split(" +", value)))  # YAML may fold a line at a space
    if len(value) < MIN_EMBEDDED:
        return rf"\A{escaped}\Z"
    if address := address_pattern(value):
        return address
    return escaped if len(value) >= _MIN_INSIDE_WORD else rf"(?<![A-Za-z0-9]){escaped}(?![A-Za-z0-9])"
