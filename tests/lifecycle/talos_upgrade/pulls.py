"""Fail image pulls as each Talos release does."""

import math
from functools import partialmethod
from typing import Any

import pytest

from talos_stacks.clients.talos import Client
from talos_stacks.simulator.machine import releases

TIMEOUT = r"dial tcp \S+ i/o timeout; give the node a way to \S+ with network\.proxy or network\.registryMirrors"
with_and_without_retries = pytest.mark.parametrize("retries", [False, True], ids=["one attempt", "silent retries"])


def retry_pulls_silently(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let machines retry a pull as Talos 1.13 does, and let only the pulls time out long before the retries end."""
    monkeypatch.setattr(releases, "SINGLE_PULL", math.inf)
    for name in ("pull", "pull_component"):

        def shortened(client: Client, call: Any, *arguments: Any, timeout: float) -> Any:
            return call(client, *arguments, timeout=1)

        monkeypatch.setattr(Client, name, partialmethod(shortened, getattr(Client, name)))
