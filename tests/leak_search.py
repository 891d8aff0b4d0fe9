"""Search text and files for secrets, however they are escaped, encoded or compressed.

It shares no code with the masking that it tests. A leak is reported by the secret's name and the location, never by the
value.
"""

import base64
import html
import json
import re
import zlib
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from urllib.parse import unquote_to_bytes

MIN_LENGTH = 12
"""Shorter strings would match by chance."""
UNKNOWN_KEY = "an unknown private key"
ANY_PRIVATE_KEY = {b"PRIVATE KEY-----\n": UNKNOWN_KEY}

_BASE64 = re.compile(rb"[\w+/-]{8,}(?:\r?\n[ \t]*[\w+/-]+)*")
"""Either alphabet, on any number of lines."""
_HEX = re.compile(rb"[0-9A-Fa-f]{24,}")
_COMPRESSED = re.compile(rb"\x1f\x8b\x08|\x78[\x01\x5e\x9c\xda]")
"""The headers of gzip and zlib."""
_EITHER_HEADER = 32 + zlib.MAX_WBITS
_ESCAPES = {
    re.compile(rb'(?:\\u[0-9A-Fa-f]{4}|\\["\\/nrt])+'): lambda run: _encode(json.loads(b'"%s"' % run[0])),
    re.compile(rb"%[0-9A-Fa-f]{2}"): lambda escape: unquote_to_bytes(escape[0]),
    re.compile(rb"&#?\w{2,8};"): lambda entity: _encode(html.unescape(entity[0].decode())),
}


def leaks(secrets: Mapping[bytes, str], exposed: Iterable[tuple[str, bytes]]) -> list[str]:
    """Return the secrets that occur in ``exposed``, which holds pairs of a location and its content.

    ``secrets`` has a secret's name for each of its ``fragments``.
    """
    found = set()
    for location, content in exposed:
        text = with_decodings(content)
        found.update(f"{name} in {location}" for fragment, name in secrets.items() if fragment in text)
    return sorted(found)


def fragments(secret: str) -> set[bytes]:
    """Return the strings whose presence reveals a secret. One line of a key counts, and so does half of a token."""
    pieces = {*secret.split("."), *secret.splitlines()}
    with suppress(ValueError):
        pieces.update(base64.b64decode(secret, validate=True).decode().splitlines())
    lines = (piece for piece in pieces if "\n" not in piece and not piece.startswith("-----"))
    return {line.encode() for line in lines if len(line) >= MIN_LENGTH}


def with_decodings(content: bytes) -> bytes:
    """Return some content, followed by all that it may encode at any depth. Most of that is noise."""
    found, layer = {content: None}, [content]
    while layer:
        layer = {decoded: None for data in layer for decoded in _decode_once(data) if decoded not in found}
        found |= layer
    return b"\0\n".join(found)


def _decode_once(data: bytes) -> Iterator[bytes]:
    """Other text can precede a run of digits, so each digit of a group is tried as the first."""
    for escape, unescape in _ESCAPES.items():
        if escape.search(data):
            yield from (escape.sub(unescape, line) for line in set(data.splitlines()) if escape.search(line))
    for run in set(_BASE64.findall(data)):
        digits = b"".join(run.split())
        standard = digits.replace(b"-", b"+").replace(b"_", b"/")
        for start in range(4):
            yield base64.b64decode(standard[start:] + b"A" * ((start - len(digits)) % 4))
        for number in _HEX.findall(digits):
            for start in range(2):
                yield bytes.fromhex(number[start:].decode() + "0" * ((len(number) - start) % 2))
    for header in _COMPRESSED.finditer(data):
        with suppress(zlib.error):
            yield zlib.decompressobj(_EITHER_HEADER).decompress(memoryview(data)[header.start() :])


def _encode(text: str) -> bytes:
    return text.encode(errors="replace")
