"""Pulumi's passphrase encryption, so that the lab can write its own secrets without knowing the real passphrase.

The format is Pulumi's: AES-256-GCM with a key derived by a million rounds of PBKDF2-SHA-256. A value is
``v1:<nonce>:<ciphertext>``, and a stack's ``encryptionsalt`` ends with the encrypted word ``pulumi``.
"""

import os
from base64 import b64decode, b64encode
from functools import cached_property

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from talos_stacks.engine.passphrase import cipher_of


class Passphrase:
    """Encrypts values with one passphrase and salt."""

    def __init__(self, passphrase: str, state: str | None = None) -> None:
        """Reuse the salt in ``state``, a stack file's ``encryptionsalt``, or generate a new one."""
        self._salt = b64decode(state.split(":")[1]) if state else os.urandom(8)
        self._passphrase = passphrase
        self.state = state or f"v1:{b64encode(self._salt).decode()}:{self.encrypt('pulumi')}"
        """The value of ``encryptionsalt`` in the stack file."""

    @cached_property
    def _cipher(self) -> AESGCM:
        """Derived lazily: the key takes half a second, and most stack file changes add no secret."""
        return cipher_of(self._passphrase, self._salt)

    def encrypt(self, value: str) -> str:
        """Return the ciphertext for a ``secure`` key in a stack file."""
        nonce = os.urandom(12)
        return f"v1:{b64encode(nonce).decode()}:{b64encode(self._cipher.encrypt(nonce, value.encode(), None)).decode()}"

    def decrypt(self, ciphertext: str) -> str:
        """Return the value of a ``secure`` key that has this passphrase and salt."""
        _, nonce, encrypted = ciphertext.split(":")
        return self._cipher.decrypt(b64decode(nonce), b64decode(encrypted), None).decode(errors="replace")
