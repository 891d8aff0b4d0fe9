"""The system extensions that provide kernel modules, and the Talos versions that have them."""

import pytest

from talos_stacks.simulator.image_factory.images import OFFICIAL_EXTENSIONS
from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.images import EXTENSIONS
from tests.machineconfig.stacks import errors_and_warnings, raw

DRIVERS = [name for name in EXTENSIONS if "nvidia-open-gpu-kernel-modules" in name or "kmod-nvidia" in name]
NEW_FEATURE = "siderolabs/nvidia-open-gpu-kernel-modules-new-feature"
PATCH = {"all/70-gpu.yaml": "machine: {kernel: {modules: [{name: nvidia}, {name: nvidia_uvm}]}}"}


@pytest.mark.parametrize("extension", sorted({*DRIVERS, NEW_FEATURE}))
def test_every_nvidia_driver_provides_the_modules(extension, tmp_path):
    errors, _ = errors_and_warnings(
        tmp_path,
        PATCH,
        versions__talos="v1.15.0",
        versions__allowUntested=True,
        images={"default": {"extensions": [extension]}},
    )
    assert errors == ()


def test_new_feature_driver_needs_talos_1_15():
    with pytest.raises(TopologyError, match=r"use Talos v1\.15\.0 or later"):
        load(raw(versions__talos="v1.14.9", images={"default": {"extensions": [NEW_FEATURE]}}))


def test_simulated_image_factory_has_every_known_extension():
    assert EXTENSIONS.keys() <= OFFICIAL_EXTENSIONS
