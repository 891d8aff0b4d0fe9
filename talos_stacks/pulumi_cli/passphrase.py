"""Ask for the passphrase of a stack's secrets, on behalf of the Pulumi commands that run without prompts."""

import getpass
import os
import sys
import threading
from pathlib import Path

from talos_stacks.pulumi_cli.stack import stack_setting
from talos_stacks.utilities import terminal_clock

PASSPHRASE = "PULUMI_CONFIG_PASSPHRASE"  # noqa: S105 - the name of a variable


def has_passphrase() -> bool:
    """Return whether Pulumi finds a passphrase in the environment."""
    return PASSPHRASE in os.environ or f"{PASSPHRASE}_FILE" in os.environ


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
