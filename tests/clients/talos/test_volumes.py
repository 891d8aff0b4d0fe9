"""Whether a configured node has a STATE volume for a reset to wipe."""

from pathlib import Path
from types import SimpleNamespace
from unittest.mock import create_autospec

import pytest
import yaml

from talos_stacks.clients.talos import Client
from talos_stacks.clients.talos.hardware import VolumeStatus, awaits_installation

pytestmark = pytest.mark.asyncio
IN_CONTAINER = yaml.safe_load(Path(__file__).with_name("state-volume-in-container.yaml").read_text())["spec"]


@pytest.mark.parametrize(
    ("state", "expected"),
    [
        (IN_CONTAINER, False),
        ({"phase": "ready", "location": "/dev/vda3"}, False),
        ({"phase": "failed", "location": "/dev/vda3"}, False),
        ({"phase": "missing"}, True),
        ({"phase": "waiting"}, True),
    ],
)
async def test_node_awaits_installation_only_without_a_state_volume(state, expected):
    assert await awaits_installation(client_of(state, "kind: UnattendedInstallConfig")) is expected


@pytest.mark.parametrize(
    ("config", "expected"),
    [('{"kind": "UnattendedInstallConfig"}', True), ("# kind: UnattendedInstallConfig\nmachine: {}", False)],
)
async def test_only_the_document_makes_a_node_await_its_installation(config, expected):
    assert await awaits_installation(client_of({"phase": "missing"}, config)) is expected


def client_of(state, config):
    status = VolumeStatus(phase=state["phase"].upper(), location=state.get("location"))
    client = create_autospec(Client, instance=True)
    client.resources.return_value = {"STATE": SimpleNamespace(spec=status.SerializeToString())}
    client.machine_configuration.return_value = config
    return client
