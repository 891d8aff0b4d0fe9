"""The image settings that few stacks need: other parts of a schematic, and schematics and installers from elsewhere."""

from typing import Annotated, Literal

from pydantic import Field

from talos_stacks.topology.model import Model
from talos_stacks.topology.types import Flag, Integer, Text, matching, typed

OFFICIAL_INSTALLER = "ghcr.io/siderolabs/installer"
SCHEMATIC_ID = r"[0-9a-f]{64}"
INSTALLER_NAME = r"([a-zA-Z]+(-[a-z]+)?-)?installer"
_REPOSITORY = r"[a-zA-Z0-9.-]+(:[0-9]{1,5})?(/[\w.-]+)+"
_TAG = r"v?[0-9]+\.[0-9]+\.[0-9]+([-_.][A-Za-z0-9_.-]*)?"
_ID_HINT = "use the 64 hexadecimal digits in the name of the installer image"
_NAME_HINT = "use a name such as nocloud-installer, and set secureBoot for Secure Boot"
_REPOSITORY_HINT = "use the form registry.example.net/talos/installer, without a tag or digest"

SchematicId = Annotated[str, *typed(matching(SCHEMATIC_ID, "a schematic ID", _ID_HINT), "", SCHEMATIC_ID)]
InstallerName = Annotated[
    str, *typed(matching(INSTALLER_NAME, "an installer name", _NAME_HINT), "nocloud-installer", INSTALLER_NAME)
]
InstallerTag = Annotated[
    str, *typed(matching(_TAG, "a tag with a Talos version", "use the form v1.14.0-rc.1"), "v1.14.0-rc.1", _TAG)
]
Repository = Annotated[
    str, *typed(matching(_REPOSITORY, "an image repository", _REPOSITORY_HINT), "registry.example.net/installer")
]


class MetaValue(Model):
    """An initial value in the META partition."""

    key: Annotated[Integer, Field(ge=0, le=255)] = Field(examples=[12])
    """The META key."""
    value: Text = Field(examples=["rack-7"])
    """The value of that key."""


class SecureBootCustomization(Model):
    """The keys that a Secure Boot image enrolls in the firmware."""

    enroll_keys: Literal["off", "manual", "if-safe", "force"] | None = None
    """When the boot image enrolls its keys in firmware that is in setup mode. The Image Factory's default, if-safe,
    does so only in a VM, so unattended bare metal needs force."""
    include_well_known_certificates: Flag = False
    """Also enroll the well-known UEFI certificates."""


class Customization(Model):
    """The parts of a schematic's `customization` that have no key of their own."""

    meta: tuple[MetaValue, ...] = ()
    """The initial contents of the META partition."""
    bootloader: Literal["dual-boot", "sd-boot", "grub"] | None = None
    """The boot loader of the image. Defaults to the Image Factory's choice."""
    secureboot: SecureBootCustomization = SecureBootCustomization()
    """The keys that a Secure Boot image enrolls."""
