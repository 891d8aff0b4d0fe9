"""A new credential is tried only on the server that it is meant for, and never by a destroy."""

from unittest.mock import AsyncMock, Mock

import pytest
from talos_stacks.components.runtime.registry import ProgramRegistry
from talos_stacks.components.state import guards

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import CHECK_DELETION
from talos_stacks.topology import load
from tests.e2e.support.small import small_cluster
from tests.state.entries import resource

TOPOLOGY = load(small_cluster("proxmox"))
ENDPOINT = TOPOLOGY.platform.endpoint


@pytest.mark.parametrize(
    ("token", "endpoint", "is_destroy", "is_new", "is_tried"),
    [
        pytest.param("new", ENDPOINT, "", True, True, id="new"),
        pytest.param("old", ENDPOINT, "", False, False, id="unchanged"),
        pytest.param("new", ENDPOINT, "1", False, False, id="destroy"),
        pytest.param("new", "https://old.example.net:8006", "", True, False, id="other server"),
    ],
)
async def test_credential_is_tried_only_where_it_is_used(monkeypatch, token, endpoint, is_destroy, is_new, is_tried):
    monkeypatch.setenv(CHECK_DELETION, is_destroy)
    monkeypatch.setattr(guards, "current_program", ProgramRegistry)
    monkeypatch.setattr(guards, "find_access_problem", find := AsyncMock(return_value=None))
    inputs = {"endpoint": endpoint, "apiToken": "old"}
    provider = resource(f"{tokens.PROVIDER_PREFIX}proxmoxve", "proxmox", tokens.PROXMOX_PLATFORM, inputs=inputs, id="1")
    vm = resource(tokens.PROXMOX_VM, "w1", tokens.PROXMOX_NODE, provider=f"{provider['urn']}::1")
    config = Mock(get_secret=lambda _: Mock(future=AsyncMock(return_value=token)))
    assert await guards.check_new_credential([provider, vm], config, TOPOLOGY) is is_new
    assert find.called is is_tried
