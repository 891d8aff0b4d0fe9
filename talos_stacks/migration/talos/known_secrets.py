"""Find the values of a project's encrypted files in the text that an import would write."""

import re
from collections.abc import Mapping
from itertools import groupby

from talos_stacks.core.masking import address_pattern
from talos_stacks.findings import Path
from talos_stacks.machineconfig.redaction import as_talos_writes
from talos_stacks.migration.talos.decoding import decodings_of

MIN_EMBEDDED = 3
"""A shorter value counts only as a whole text, because it would match everywhere."""
_MIN_INSIDE_WORD = 8
"""A shorter value counts only as a whole word."""
BOOLEANS = ("true", "false")
_SHORTENED = re.compile(r".{4,64}?(?=\.\.\.)")
"""The text before an ellipsis. Findings and Go's YAML library show only the start of a long value."""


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
            texts = [decoding.text for decoding in decodings_of(text)]
            found = [name for name, pattern in self._patterns.items() if any(map(pattern.search, texts))]
            self._names_by_text[text] = found
        return list(self._names_by_text[text])

    def mask(self, message: str) -> str:
        """Return a message with ``(secret)`` in place of each secret, or of the start of one."""
        spans = [
            decoding.original_span(*match.span())
            for decoding in decodings_of(message)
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
