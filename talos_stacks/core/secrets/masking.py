"""Mask every secret that this process knows in the text that leaves it.

This is the second barrier. The first is that public text comes from configs with placeholders. Code that decrypts or
receives a secret adds it here. The standard streams, JSON, HTML reports and the messages to Pulumi are then masked.

Only a whole secret, or a whole line or credential in one, is found. A match of any prefix would let a pull request
guess a secret one character at a time. So code that cuts or reformats a text must mask it first.
"""

import re
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from functools import cache
from typing import IO, Any, cast
lazy import base64
lazy import html
lazy import json
lazy from urllib.parse import quote, quote_plus

from talos_stacks.core.trees import walk
lazy from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN, CREDENTIAL_WORD

MASK = "[secret]"
"""What replaces a secret. Pulumi uses the same text."""
MIN_LENGTH = 8
"""A shorter secret, such as 1 or true, is not masked. It would match everywhere, and the matches would reveal it."""
MIN_LENGTH_IN_NAME = 4
"""A shorter secret counts only as a whole map key or name, and not as a part of one."""

_WORD = r"(?:[a-z]{1,14}(?:[A-Z][a-z]{2,13})*|[A-Z]{1,14}|k8s)"
_KEY_NAME = re.compile(rf"(?<![\w.-])(?:key|topologyKey)[\"']?:[ \t]*[\"']?\.?{_WORD}(?:[./_-]{_WORD})*(?![^\s\"',}}])")
"""Plain words after ``key:``. In a manifest, they name a label or an entry of a Secret, and are no credential."""
_IPV4 = re.compile(r"(?:- |\w+: )?(?:\w+://)?\d{1,3}(?:\.\d{1,3}){3}(?:[:/]\d+)?")
_IPV6 = re.compile(r"(?:- |\w+: )?(?=.*::|(?:\w+:){7})(?:[0-9a-f]{0,4}:){2,7}[0-9a-f]{0,4}(?:/\d+)?", re.IGNORECASE)
_AFTER_ESCAPE = r"(?<=%\w\w)|(?<=\\x\w\w)|(?<=\\u\w{4})"
"""The last digit of an escape, such as %20, is not the start of a longer address."""
_STRUCTURE = re.compile(r"-----|.*:$|(?:- )?(?:apiVersion|kind|name|namespace|type): ")
"""The lines that a secret shares with public files: the frame of PEM, a section of YAML, and a Kubernetes header."""
_ESCAPE_SEQUENCE = re.compile(r"(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)")
"""A terminal's command to set a color or move the cursor, or to set a title or a link."""
_OWN_NAME = "talos-stacks"
"""A likely user name for a BMC. Masking it would break every command in a hint, and the marker of a comment."""
_GO_JSON = str.maketrans({character: f"\\u{ord(character):04x}" for character in "<>&"})
_JINJA_HTML = str.maketrans({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&#34;", "'": "&#39;"})


class _Registry:
    """The secrets of this process. Other threads may add some at any time, so readers take a copy."""

    def __init__(self) -> None:
        self.values: set[str] = set()
        self._spellings: tuple[int, frozenset[str]] = (0, frozenset())

    def spellings(self) -> frozenset[str]:
        """Return every text to mask. They are computed on first use, because most processes print little."""
        if self._spellings[0] != len(self.values):
            values = self.values.copy()
            found = (spelling for value in values for part in _parts(value) for spelling in _spellings(part))
            self._spellings = len(values), frozenset(found)
        return self._spellings[1]


_registry = _Registry()


def add_secrets(values: Iterable[str]) -> None:
    """Mask these values from now on."""
    _registry.values.update([value for value in values if value.strip()])


def add_credentials(tree: Any) -> None:
    """Mask the strings in nested dicts and lists whose keys name a credential, such as ``clientKey``."""
    for path, value in walk(tree):
        if isinstance(value, str) and path and re.search(rf"(?:{CREDENTIAL_WORD})$", str(path[-1]), re.IGNORECASE):
            add_secrets([value])


def known_secrets() -> frozenset[str]:
    """Return the secrets, for another process that prints the results of this one."""
    return frozenset(_registry.values)


def is_secret_name(name: str) -> bool:
    """Return whether a map key or the name of a document is a secret, or contains one."""
    return contains_secret(name, known_secrets())


def contains_secret(name: str, secrets: Iterable[str]) -> bool:
    """Return whether a name contains one of these secrets. A test for the reverse would reveal words in a secret."""
    return any(secret == name or (len(secret) >= MIN_LENGTH_IN_NAME and secret in name) for secret in secrets)


def address_pattern(value: str) -> str:
    """Return a pattern that finds an IP address only as a whole, or "" for another value.

    10.0.0.1 is no part of 10.0.0.10. Hiding it there would garble a public address, and so reveal the secret one.
    """
    if _IPV4.fullmatch(value):
        return rf"(?:(?<!\d)|{_AFTER_ESCAPE}){re.escape(value)}(?!\d)"
    if _IPV6.fullmatch(value):
        return rf"(?:(?<![0-9a-fA-F])|{_AFTER_ESCAPE}){re.escape(value)}(?![0-9a-fA-F])"
    return ""


def mask(text: str) -> str:
    """Return a text with ``MASK`` in place of each secret. Secrets that overlap become one."""
    spans: list[tuple[int, int]] = []
    for spelling in _registry.spellings():
        start = text.find(spelling)
        while start >= 0:
            address = address_pattern(spelling)
            if not address or re.compile(address).match(text, start):
                spans.append((start, start + len(spelling)))
            start = text.find(spelling, start + 1)
    pieces, position = [], 0
    for start, end in sorted(spans):
        if start >= position:
            pieces += [text[position:start], MASK]
        position = max(position, end)
    return "".join([*pieces, text[position:]])


def masked_line(text: str, limit: int) -> str:
    """Return a message from another system as one masked line of at most ``limit`` characters.

    The line has no escape sequences or control characters. Their removal can join a secret, so it is masked twice.
    """
    line = " ".join(_ESCAPE_SEQUENCE.sub("", mask(text)).split())
    return mask("".join(filter(str.isprintable, line)))[:limit]


def mask_json(value: Any) -> Any:
    """Mask the values of JSON data, which keeps it valid. A key that is one word is a field's name, and stays."""
    if isinstance(value, dict):
        return {key if str(key).isalpha() else mask_json(key): mask_json(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [mask_json(item) for item in value]
    masked = mask(str(value))
    return value if masked == str(value) else masked


class _MaskedStream:
    """A text stream that masks each write."""

    def __init__(self, stream: IO[str]) -> None:
        self.unmasked = stream

    def write(self, text: str) -> int:
        self.unmasked.write(mask(text))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> Any:
        return getattr(self.unmasked, name)


@contextmanager
def masked_streams() -> Iterator[None]:
    """Mask whatever is written to ``sys.stdout`` and ``sys.stderr`` during the block."""
    before = sys.stdout, sys.stderr
    sys.stdout, sys.stderr = (cast("IO[str]", _MaskedStream(unmasked(stream))) for stream in before)
    try:
        yield
    finally:
        sys.stdout, sys.stderr = before


def unmasked(stream: IO[str]) -> IO[str]:
    """Return a standard stream without its masking, for text that is already masked or that must show a secret."""
    return stream.unmasked if isinstance(stream, _MaskedStream) else stream


@cache
def _credential_patterns() -> tuple[re.Pattern[str], ...]:
    """Find the credential in a line of YAML, JSON or variables, in a Proxmox VE API token, and in a bootstrap token."""
    return (
        re.compile(rf"(?:{CREDENTIAL_WORD})[\"']?[ \t]*[:=][ \t]*[\"']?([^\s\"',]+)", re.IGNORECASE),
        re.compile(r"^[^\s!]+![^\s=]+=(\S+)$"),
        re.compile(rf"^{BOOTSTRAP_TOKEN.pattern}$"),
    )


def _parts(value: str) -> set[str]:
    """Return a secret, the text that it encodes in base64, and the lines and credentials in both."""
    texts = [value]
    with suppress(ValueError):
        texts.append(base64.b64decode(value, validate=True).decode())
    parts = set(texts)
    for text in texts:
        parts.add(" ".join(text.split()))
        for line in map(str.strip, text.splitlines()):
            if not _STRUCTURE.match(line):
                parts.add(line)
            if not line.startswith("#"):  # an age identity names its public key in a comment
                rest = _KEY_NAME.sub("", line)
                parts.update(
                    match.groups()[-1] for pattern in _credential_patterns() for match in pattern.finditer(rest)
                )
    return {part for part in parts if len(part) >= MIN_LENGTH and part != _OWN_NAME}


def _spellings(text: str) -> Iterator[str]:
    """Yield a text as JSON, YAML, Python, Markdown, HTML, URLs and base64 have it."""
    in_json = json.dumps(text, ensure_ascii=False)[1:-1]
    twice_in_json = json.dumps(in_json, ensure_ascii=False)[1:-1]
    quoted = (json.dumps(text)[1:-1], in_json.translate(_GO_JSON), repr(text)[1:-1], text.replace("'", "''"))
    for form in {text, in_json, twice_in_json, *quoted}:
        yield from (form, form.replace("|", "\\|"), html.escape(form), form.translate(_JINJA_HTML))
    data = text.encode(errors="replace")
    yield from (quote(data), quote(data, safe=""), quote_plus(data))
    for encode in (base64.b64encode, base64.urlsafe_b64encode):
        yield encode(data).decode()
        # Inside a longer text, a value has one of three alignments. The digits at its ends depend on its neighbors.
        for offset, first_digit in enumerate((0, 2, 3)):
            yield encode(bytes(offset) + data).decode()[first_digit : (offset + len(data)) * 4 // 3]
