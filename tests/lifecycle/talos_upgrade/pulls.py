"""Shorten the retries of image pulls."""

from functools import partialmethod
from typing import Any

import pytest

from talos_stacks.clients.talos import Client

HINT = r"check that the node can reach factory\.talos\.dev .*`talosctl -n [\d.]+ dmesg`"


def shorten_pulls(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let pulls time out long before the simulator's retries end, and leave all other timeouts generous."""
    for name in ("pull", "pull_component"):

        def shortened(client: Client, call: Any, *arguments: Any, timeout: float) -> Any:
            return call(client, *arguments, timeout=0.5)

        monkeypatch.setattr(Client, name, partialmethod(shortened, getattr(Client, name)))
