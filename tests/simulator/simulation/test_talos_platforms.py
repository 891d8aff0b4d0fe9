"""The machines of a lab boot the Talos platform of their stack."""

from pathlib import Path

import pytest

from talos_stacks.simulator.lab.project import required_secrets
from talos_stacks.simulator.machine.hardware import Hardware
from talos_stacks.simulator.stackfile import StackFile
from tests.topology.samples import cloud_cluster


def stack_of(platform, image=None, **node):
    cluster = cloud_cluster(platform) | {"images": {"default": image or {}}}
    cluster["nodes"][0] |= node
    return StackFile("cloud", Path("nowhere/Pulumi.cloud.yaml"), cluster)


@pytest.mark.parametrize(
    ("stack", "platform", "is_preinstalled"),
    [
        (stack_of("hcloud"), "hcloud", True),
        (stack_of("nocloud", installDisk={"serial": "A"}), "nocloud", False),
        (stack_of("metal", {"installerName": "aws-installer"}, installDisk={"serial": "A"}), "aws", False),
        (stack_of("metal"), "metal", False),
    ],
)
def test_machine_boots_the_disk_image_unless_its_node_has_an_install_disk(stack, platform, is_preinstalled):
    description = stack.hardware()[0]
    del description["listed_disks"]
    hardware = Hardware.read(description)
    assert (hardware.platform, hardware.preinstalled, hardware.boot_media) == (
        platform,
        is_preinstalled,
        not is_preinstalled,
    )


def test_lab_has_the_token_of_a_vip_that_needs_one(tmp_path):
    stack = stack_of("hcloud")
    assert "hcloudVipToken" not in required_secrets(stack, tmp_path)
    stack.cluster["network"]["vip"] = "203.0.113.5"
    assert "hcloudVipToken" in required_secrets(stack, tmp_path)
