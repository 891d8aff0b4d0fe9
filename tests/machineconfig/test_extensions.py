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
    images = {"default": {"extensions": [extension]}}
    errors, _ = errors_and_warnings(tmp_path, PATCH, versions__talos="v1.15.0", images=images)
    assert errors == ()


def test_new_feature_driver_needs_talos_1_15():
    with pytest.raises(TopologyError, match=r"use Talos v1\.15\.0 or later"):
        load(raw(versions__talos="v1.14.9", images={"default": {"extensions": [NEW_FEATURE]}}))


def with_extension(name, talos="v1.14.9"):
    return load(raw(versions__talos=talos, versions__contract="v1.14", images={"default": {"extensions": [name]}}))


@pytest.mark.parametrize(
    ("name", "before", "since"), [("qaic", "v1.14.2", "v1.14.3"), ("amd-npu", "v1.14.5", "v1.14.6")]
)
def test_patch_release_adds_an_extension(name, before, since):
    assert with_extension(f"siderolabs/{name}", since).images["default"].has(name)
    with pytest.raises(TopologyError, match=f"use Talos {since} or later"):
        with_extension(f"siderolabs/{name}", before)


@pytest.mark.parametrize(
    "name",
    ["siderolabs/iscsi-tool", "siderolabs/iscsi_tools", "siderolabs/icssi-tools", "iscsi-tools", "sidero/iscsi-tools"],
)
def test_misspelled_extension_is_an_error(name):
    with pytest.raises(TopologyError, match='did you mean "siderolabs/iscsi-tools"'):
        with_extension(name)


@pytest.mark.parametrize("name", ["hailort-next", "kata-containers-arm", "quay-credential-provider", "brand-new"])
def test_relative_of_a_known_extension_is_no_error(name):
    assert with_extension(f"siderolabs/{name}").images["default"].has(name)


def test_simulated_image_factory_has_every_known_extension():
    assert EXTENSIONS.keys() <= OFFICIAL_EXTENSIONS
