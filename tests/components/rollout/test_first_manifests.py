"""A new cluster waits until each control plane has loaded its manifests, and any of them has applied them."""

from contextlib import nullcontext
from unittest.mock import AsyncMock

import pytest
from talos_stacks.components.rollout import gates

from talos_stacks.clients.talos import Client, NotReady
from talos_stacks.lifecycle.health.unmet import Unmet

ALL = ("cp1", "cp2", "cp3")


@pytest.mark.parametrize(
    ("unloaded", "unapplied", "error"),
    [((), ALL[1:], ""), ((), ALL, "unapplied"), (ALL[2:], (), "unloaded")],
    ids=["applied by one", "applied by none", "not loaded by one"],
)
async def test_one_control_plane_is_enough_only_to_apply_a_manifest(memory, monkeypatch, unloaded, unapplied, error):
    def problem(text, names):
        addresses = [memory[name].address for name in names]
        return AsyncMock(side_effect=lambda client, *_: [Unmet(text, "")] * (client.address in addresses))

    monkeypatch.setattr(Client, "manifests", AsyncMock(return_value={"10-cni": []}))
    monkeypatch.setattr(gates, "unloaded_manifests", problem("unloaded", unloaded))
    monkeypatch.setattr(gates, "unapplied_manifests", problem("unapplied", unapplied))
    with pytest.raises(NotReady, match=error) if error else nullcontext():
        await gates.wait_for_first_manifests(memory.control_planes, (), memory.credentials, memory.wait_options())
