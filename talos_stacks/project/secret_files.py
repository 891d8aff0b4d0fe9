"""Keep a stack secret that is too large for the stack's configuration in a file, encrypted with age.

The secret's value in the stack file is then a reference: an age identity file, whose comment names the encrypted file.
"""

import re
from pathlib import Path

lazy import pyrage

from talos_stacks.core import limits
from talos_stacks.core.secrets.formats import AGE_IDENTITY
from talos_stacks.core.secrets.masking import add_secrets

_HEADER = "# talos-stacks reads this secret from "
_REFERENCE = re.compile(rf"{_HEADER}(.+)\n({AGE_IDENTITY.pattern})\n?")


class SecretFileError(Exception):
    """The file of a secret cannot be decrypted. The message names the file and the fix."""


def reference_to(file: str, identity: str) -> str:
    """Return the value that stands for the content of an encrypted file, whose path starts at the project."""
    return f"{_HEADER}{file}\n{identity}\n"


def encrypt_secret(value: str, identity: str) -> str:
    """Return the content of an encrypted file. It is different on every call."""
    recipient = pyrage.x25519.Identity.from_str(identity).to_public()
    return pyrage.encrypt(value.encode(), [recipient], armored=True).decode()


def read_secret_file(value: str, project: Path) -> str | None:
    """Return the plaintext that a value refers to, or None if it is no reference. Raises SecretFileError."""
    reference = _REFERENCE.fullmatch(value)
    if reference is None:
        return None
    file, identity = reference.groups()
    try:
        encrypted = limits.read_bytes(project / file, limits.DATA_BYTES)
        plaintext = pyrage.decrypt(encrypted, [pyrage.x25519.Identity.from_str(identity)]).decode()
    except OSError as error:
        problem = f"cannot be read: {error.strerror}" if error.strerror else "is damaged"
    except pyrage.DecryptError, pyrage.IdentityError, UnicodeDecodeError:
        problem = "is damaged, or is encrypted with another key"
    else:
        add_secrets([plaintext])
        return plaintext
    raise SecretFileError(f"its value is in {file}, which {problem}; restore that file from Git")
