"""The credentials that a server has rejected. No client sends one again, because that can lock the account.

The whole process shares them, since a command builds many clients and several of them poll.
"""

import hashlib

_messages: dict[bytes, str] = {}


def describe_rejection(reason: str, secret: str) -> str:
    """Add the name of a credential, and the way out, to a server's reason for rejecting it."""
    return f"{reason.rstrip('. ')}; {secret} is wrong, expired or revoked, so replace it (docs/how-to/credentials.md)"


def record_rejection(server: str, credential: str, message: str) -> None:
    """Remember that a server has answered a credential with 401."""
    _messages[_key(server, credential)] = message


def find_rejection(server: str, credential: str) -> str | None:
    """Return the message with which a server has rejected a credential, or None if it may be sent."""
    return _messages.get(_key(server, credential))


def forget_rejections() -> None:
    """Allow each credential again. The Automation API runs one program after another in the same process."""
    _messages.clear()


def _key(server: str, credential: str) -> bytes:
    return hashlib.sha256(f"{server} {credential}".encode()).digest()
