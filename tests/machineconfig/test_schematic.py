"""Image Factory schematic IDs, installer references and disk images."""

from dataclasses import dataclass

import pytest

from talos_stacks.machineconfig.schematic import Schematic, UnknownFormatError, disk_image, installer
from talos_stacks.simulator.image_factory.images import canonicalize
from talos_stacks.topology.settings import Overlay

GUEST_AGENT = "ce4c980550dd2ab1b17bbf2b08801c7eb59418eafe8f279833297925d67c7515"


@dataclass(frozen=True)
class Image:
    extensions: tuple[str, ...] = ()
    extra_kernel_args: tuple[str, ...] = ()
    overlay: Overlay | None = None


def test_empty_schematic_id_matches_the_factory() -> None:
    assert Schematic().id == "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"


def test_guest_agent_schematic_id_matches_the_factory() -> None:
    assert Schematic.of(Image(extensions=("siderolabs/qemu-guest-agent",))).id == GUEST_AGENT


def test_raspberry_pi_schematic_id_matches_the_talos_docs() -> None:
    overlay = Overlay(image="siderolabs/sbc-raspberrypi", name="rpi_generic")
    assert Schematic.of(Image(overlay=overlay)).id == "ee21ef4a5ef808a9b7484cc0dda0f25075021691c8c09a276591eedb638ea1f9"


def test_extensions_are_sorted_but_kernel_arguments_keep_order() -> None:
    image = Image(extensions=("siderolabs/z", "siderolabs/a", "siderolabs/z"), extra_kernel_args=("b=1", "-a", "b=2"))
    assert Schematic.of(image).yaml == (
        "customization:\n"
        "    extraKernelArgs:\n"
        "        - b=1\n"
        "        - -a\n"
        "        - b=2\n"
        "    systemExtensions:\n"
        "        officialExtensions:\n"
        "            - siderolabs/a\n"
        "            - siderolabs/z\n"
    )


@pytest.mark.parametrize(
    ("argument", "written"),
    [
        ("console=ttyS0,115200", "console=ttyS0,115200"),
        ('dyndbg="file x +p"', 'dyndbg="file x +p"'),
        ("off", '"off"'),
        ("1.10", '"1.10"'),
        ("0o7", '"0o7"'),
        ("2024-01-01", '"2024-01-01"'),
        ("12:30:45", '"12:30:45"'),
        ("a: b", "'a: b'"),
        ("a #b", "'a #b'"),
        ("'a", "'''a'"),
        ("*a", "'*a'"),
        ("---a", "'---a'"),
        ("?a", "?a"),
    ],
)
def test_kernel_arguments_are_quoted_like_the_factory(argument: str, written: str) -> None:
    assert f"        - {written}\n" in Schematic(extra_kernel_args=(argument,)).yaml


def test_control_character_in_kernel_argument_is_rejected() -> None:
    with pytest.raises(ValueError, match="contains an unprintable character"):
        _ = Schematic(extra_kernel_args=("a\nb",)).yaml


@pytest.mark.parametrize(
    ("platform", "secure_boot", "reference"),
    [
        ("nocloud", False, f"factory.talos.dev/nocloud-installer/{GUEST_AGENT}:v1.13.9"),
        ("openstack", False, f"factory.talos.dev/openstack-installer/{GUEST_AGENT}:v1.13.9"),
        ("scaleway", False, f"factory.talos.dev/scaleway-installer/{GUEST_AGENT}:v1.13.9"),
        ("metal", False, f"factory.talos.dev/metal-installer/{GUEST_AGENT}:v1.13.9"),
        ("nocloud", True, f"factory.talos.dev/nocloud-installer-secureboot/{GUEST_AGENT}:v1.13.9"),
    ],
)
def test_installer_reflects_platform_schematic_and_secure_boot(
    platform: str, secure_boot: bool, reference: str
) -> None:
    image = installer("https://factory.talos.dev", platform, GUEST_AGENT, "v1.13.9", secure_boot=secure_boot)
    assert image == reference


def test_custom_factory_keeps_its_port() -> None:
    assert installer("https://127.0.10.2:8443/", "metal", GUEST_AGENT, "v1.13.9").startswith("127.0.10.2:8443/metal-")


def test_proxmox_gets_an_importable_disk_image() -> None:
    image = disk_image("https://factory.talos.dev", "nocloud", GUEST_AGENT, "v1.13.9")
    assert image.url == f"https://factory.talos.dev/image/{GUEST_AGENT}/v1.13.9/nocloud-amd64.qcow2"
    assert image.file_name == "talos-v1.13.9-ce4c9805-nocloud-amd64.qcow2"
    assert image.content_type == "import"


def test_secure_boot_image_has_a_suffix() -> None:
    image = disk_image("factory.talos.dev", "nocloud", GUEST_AGENT, "v1.13.9", secure_boot=True)
    assert image.url.endswith("/nocloud-amd64-secureboot.qcow2")


@pytest.mark.parametrize("platform", ["nocloud", "openstack", "scaleway"])
def test_compressed_image_is_rejected_where_unsupported(platform: str) -> None:
    with pytest.raises(
        UnknownFormatError, match=r"platform .* cannot import the disk image format raw\.xz; use .*qcow2"
    ):
        disk_image("https://factory.talos.dev", platform, GUEST_AGENT, "v1.13.9", image_format="raw.xz")


def test_overlay_options_are_sorted_as_by_the_factory() -> None:
    overlay = Overlay(image="i", name="board", options={"b": {"pin10": 1, "pin9": 2}, "a": 3})
    text = Schematic.of(Image(overlay=overlay)).yaml
    assert "options: a: 3 b: pin9: 2 pin10: 1" in " ".join(text.split())
    assert canonicalize(f"overlay: {overlay.model_dump_json()}") == text
