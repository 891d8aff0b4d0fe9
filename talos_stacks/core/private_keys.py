"""Find and remove private keys in text, whether they are PEM or base64 of PEM."""

import base64
import re

from talos_stacks.core.secret_patterns import AGE_IDENTITY, PRIVATE_KEY

REDACTED = "[redacted]"
_BASE64 = re.compile(r"LS0tLS1CRUdJTi[A-Za-z0-9+/=]*")
_KEY_BODY = re.compile(r"[A-Za-z0-9+/]{64}")
_KEY_LINE = re.compile(r"^(\s*)(?:[A-Za-z0-9+/]{64}|[A-Za-z0-9+/]{2,63}={1,2})$")  # a line of a PEM body


def redact_keys(line: str) -> str:
    """Remove private keys from one line of a program's output, even if the line is from the middle of a key."""
    return _KEY_LINE.sub(rf"\g<1>{REDACTED}", redact_private_keys(line))


def redact_private_keys(text: str) -> str:
    """Remove the private keys that begin in a text."""
    return _BASE64.sub(lambda match: REDACTED if _is_private(match[0]) else match[0], PRIVATE_KEY.sub(REDACTED, text))


def has_private_key(text: str) -> bool:
    """Return whether a text has a whole private key or an age identity. A header alone, as in a manual, is none."""
    has_pem = any(_KEY_BODY.search(block) for block in PRIVATE_KEY.findall(text))
    return has_pem or bool(AGE_IDENTITY.search(text)) or any(map(_is_private, _BASE64.findall(text)))


def _is_private(value: str) -> bool:
    value = value.partition("=")[0]
    return b"PRIVATE KEY" in base64.b64decode(value[: len(value) // 4 * 4])
