"""What a refresh says about a node that does not answer through its gateway."""

from unittest.mock import Mock

import pytest

from talos_stacks.internal_variables import OPEN_PORTS
from talos_stacks.lifecycle.provider import refresh
from tests.lifecycle.node_removal.in_memory import membership


@pytest.mark.parametrize("opened", ["", "prod"])
async def test_warning_blames_closed_ports_only_if_no_command_has_opened_them(opened, memory, monkeypatch):
    monkeypatch.setenv(OPEN_PORTS, opened)
    monkeypatch.setattr(refresh, "address_map", Mock(lookup=lambda *_: ("203.0.113.10", 50121)))
    memory["w1"].power_off()
    unknown = await refresh.membership(membership(memory, "w1"), memory.credentials)
    assert "does not answer through the gateway" in unknown.seen
    assert ("has opened no port" in unknown.seen) is (not opened)
