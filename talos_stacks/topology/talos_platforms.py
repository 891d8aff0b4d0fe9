"""The platforms that Talos has boot images for. Source: pkg/machinery/platforms/platforms.go of Talos 1.14."""

from typing import TYPE_CHECKING, Literal

METAL = "metal"
USUAL_FORMATS = {
    METAL: "iso",
    "akamai": "raw.gz",
    "alibabacloud": "qcow2",
    "aws": "raw.xz",
    "azure": "vhd.xz",
    "cloudstack": "raw.gz",
    "digital-ocean": "raw.gz",
    "exoscale": "qcow2",
    "gcp": "raw.tar.gz",
    "hcloud": "raw.xz",
    "nocloud": "raw.xz",
    "opennebula": "raw.zst",
    "openstack": "raw.xz",
    "oracle": "qcow2",
    "scaleway": "raw.zst",
    "upcloud": "raw.xz",
    "vmware": "ova",
    "vultr": "iso",
}
"""The format that the Image Factory offers first for each platform. equinixMetal is left out: it boots only by PXE."""

_COMPRESSIONS = ("", ".gz", ".tar.gz", ".xz", ".zst")
FORMATS = ("iso", *(disk + suffix for disk in ("ova", "qcow2", "raw", "vhd") for suffix in _COMPRESSIONS))
"""The formats that the Image Factory builds for any platform. Source: its ParseFromPath in internal/profile."""

if TYPE_CHECKING:
    TalosPlatform = str
else:
    TalosPlatform = Literal[tuple(USUAL_FORMATS)]
