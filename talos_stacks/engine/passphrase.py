"""The passphrase of a stack's secrets: ask for it where Pulumi cannot, and reject an empty one."""

import getpass
import hashlib
import os
import sys
import threading
from base64 import b64decode
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from talos_stacks.core.console import terminal_clock
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.stack import PulumiStack, is_cloud, stack_setting
from talos_stacks.findings import Finding, Location

PASSPHRASE = "PULUMI_CONFIG_PASSPHRASE"  # noqa: S105 - the name of a variable
_ROUNDS = 1_000_000
_PASSPHRASE_PROVIDERS = ("", "default", "passphrase")


def has_passphrase() -> bool:
    return PASSPHRASE in os.environ or f"{PASSPHRASE}_FILE" in os.environ


def cipher_of(passphrase: str, salt: bytes) -> AESGCM:
    """Return the cipher with which Pulumi encrypts a stack's secrets. Deriving its key takes half a second."""
    return AESGCM(hashlib.pbkdf2_hmac("sha256", passphrase.encode(), salt, _ROUNDS))


def empty_passphrase(stack: str, folder: Path | None) -> Iterator[Finding]:
    """Yield a finding if an empty passphrase opens the secrets of an existing stack."""
    state = stack_setting(stack, folder, "encryptionsalt")
    if not state or given_passphrase() or stack_setting(stack, folder, "secretsprovider") not in _PASSPHRASE_PROVIDERS:
        return
    try:
        _, salt, _, nonce, encrypted = state.split(":")
        cipher_of("", b64decode(salt)).decrypt(b64decode(nonce), b64decode(encrypted), None)
    except InvalidTag, ValueError:
        return
    message = "the passphrase is empty, so anyone who reads this file or the state can decrypt the secrets"
    hint = f"set one with `talos-stacks pulumi stack change-secrets-provider passphrase --stack {stack}`"
    yield Finding(Location(f"Pulumi.{stack}.yaml"), message, hint)


def reject_new_empty_passphrase(stack: PulumiStack, provider: str) -> None:
    """Raise PulumiError if creating a stack with this secrets provider would give it an empty passphrase."""
    if given_passphrase() != "" or provider not in _PASSPHRASE_PROVIDERS or stack.setting("encryptionsalt"):
        return
    if provider == "passphrase" or not is_cloud(stack.backend_url()):
        source = f"{PASSPHRASE} is empty" if PASSPHRASE in os.environ else f"the file in {PASSPHRASE}_FILE is empty"
        raise PulumiError(
            f"the stack was not created: {source}, so anyone could decrypt its secrets; choose a passphrase,"
            " and keep it safe"
        )


def given_passphrase() -> str | None:
    """Return the passphrase in the environment, as Pulumi's ``readPassphrase`` finds it."""
    if PASSPHRASE not in os.environ and (file := os.environ.get(f"{PASSPHRASE}_FILE")):
        with suppress(OSError):  # Pulumi reports it
            return Path(file).read_text(errors="replace", encoding="utf-8").strip()
    return os.environ.get(PASSPHRASE)


def ask_for_passphrase(stack: str, folder: Path | None) -> None:
    """Ask on a terminal, if the stack has a passphrase that Pulumi would not find. Ctrl-D acts like Ctrl-C.

    The answer goes only into the environment of this process, so a command asks once. Call this before other threads
    or processes read the stack. They never ask, because Ctrl-C would not end their prompt.
    """
    is_main_thread = threading.current_thread() is threading.main_thread()
    has_terminal = sys.stdin is not None and sys.stdin.isatty()
    if has_passphrase() or not (is_main_thread and has_terminal and stack_setting(stack, folder, "encryptionsalt")):
        return
    try:
        with terminal_clock.paused():
            os.environ[PASSPHRASE] = getpass.getpass(f"Passphrase of {stack}: ")
    except EOFError:
        raise KeyboardInterrupt from None
