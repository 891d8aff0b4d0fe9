"""Fixtures for the rollout tests."""

from unittest.mock import AsyncMock

import pytest

from tests.components.rollout.support import FakeProbe


@pytest.fixture
async def probe(monkeypatch, tmp_path):
    """A fake probe. Hooks can be created without a Pulumi engine while it is in use."""
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))  # All clusters here have one CA, and would share a lock.
    for kind in ("resource", "error"):
        monkeypatch.setattr(f"pulumi.resource_hooks.register_{kind}_hook", lambda _: None)
    for gate in ("gates.HardwareGate", "effect_gate.EffectGate"):  # they query nodes, and have tests of their own
        monkeypatch.setattr(f"talos_stacks.components.rollout.{gate}", lambda *_: AsyncMock())
    return FakeProbe()
