"""A new VM gets its simulated machine although an earlier one had the same name."""

from unittest.mock import Mock

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.machines import SimulatorClient

NEW = {"uuid": "new", "name": "w-1", "platform": "nocloud"}


@pytest.mark.parametrize("difference", [{}, {"stage": "running"}, {"name": "w-2"}, {"platform": "kubeadm"}], ids=str)
async def test_only_a_predecessor_that_is_off_gives_way(monkeypatch, difference):
    old = NEW | {"uuid": "old", "stage": "off"} | difference
    monkeypatch.setattr(control, "list_machines", Mock(return_value=[old]))
    monkeypatch.setattr(control, "delete_machine", delete := Mock())
    monkeypatch.setattr(control, "create_machine", create := Mock())
    await SimulatorClient().create(NEW)
    assert (delete.called, create.called) == (not difference, True)
