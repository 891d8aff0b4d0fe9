"""Code that moved or changed since a release still works under its old names and arguments."""

import asyncio
from importlib import import_module
from unittest.mock import AsyncMock

import pytest

from talos_stacks.deprecated.names import NAMES
from talos_stacks.simulator.machine import boot
from talos_stacks.simulator.machine.hardware import Hardware

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated; use:DeprecationWarning")


def test_moved_names_import_under_both_package_names():
    moved = ("components.rollout.first_configuration.choose_apply_mode", "topology.runner_proxy.is_direct")
    for path in (*moved, *(name.partition(".")[2] for name in NAMES if name.startswith("talos_stacks.components."))):
        module, _, name = path.rpartition(".")
        assert getattr(import_module(module), name) is getattr(import_module(f"talos_stacks.{module}"), name)


@pytest.mark.parametrize(
    ("module", "default"),
    [("health.reconfigure", False), ("clients.talos.reconfigure", False), ("pulumi_state.erasures", True)],
)
def test_each_old_confirmation_keeps_its_default(module, default):
    assert import_module(f"talos_stacks.{module}").is_confirmed("w-1") is default


def test_old_arguments_keep_their_meaning():
    from talos_stacks.clients.talos.controllers import failure

    from talos_stacks.pulumi_cli import recover

    client = AsyncMock(**{"logs.return_value": ""})
    assert asyncio.run(failure(client, "a", None, "b")) is None
    assert asyncio.run(failure(client, "a", source=None, what="b")) is None
    assert (recover.LockHolder("host", 1, "text").pid, recover.parse_lock_holders("locked")) == (1, [])
    disks = [{"type": "hdd"}, {"name": "/dev/nvme0n1", "type": "nvme"}]
    hardware = Hardware.read(
        {"uuid": "u", "name": "a", "address": "10.1.0.11", "disks": disks, "ports": ["0000:01:00.0"]}
    )
    assert boot.select_install_disk({"diskSelector": {"type": "nvme"}}, hardware.disks) is hardware.disks[1]
    assert (hardware.disks[0].rotational, hardware.ports[0].bus_path) == (True, "0000:01:00.0")
