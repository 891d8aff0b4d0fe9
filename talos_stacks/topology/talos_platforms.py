"""What each Talos platform is. The checks, the built-in patches and the simulator all read this table.

The sources in Talos v1.15.0 are pkg/machinery/platforms for the images, runtime/v1alpha1/platform for the metadata, and
controllers/network/operator/vip for the VIPs. Talos's source does not say which networks ignore ARP: those entries are
the clouds whose only private network is routed. equinixMetal is left out, because it boots only by PXE.
"""

import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Literal

METAL = "metal"


@dataclass(frozen=True)
class VipKind:
    """A way in which Talos moves a VIP."""

    document: str
    field: str = ""
    """The key below an interface's ``vip`` that selects it."""
    secret: str = ""
    """The stack secret with the token for the cloud's API."""


LAYER_2 = VipKind("Layer2VIPConfig")


@dataclass(frozen=True)
class PlatformTraits:
    """The differences between Talos platforms that a machine config depends on."""

    image_format: str
    """The format that the Image Factory offers first. Any but ``iso`` is a disk on which Talos is installed."""
    vip: VipKind | None = LAYER_2
    """None if the network delivers an address only to the machine that the cloud has given it to."""
    has_nat: bool = False
    """Whether a machine's public IPv4 address is on none of its links."""
    sets_network: bool = True
    """Whether the platform's metadata, or else DHCP, gives a machine its hostname and configures its links."""
    broken_offloads: tuple[str, ...] = ()
    """The features with which the usual network card corrupts tunneled packets."""

    @property
    def boots_iso(self) -> bool:
        return self.image_format == "iso"


_VMXNET3 = ("tx-checksum-ip-generic", "tx-udp_tnl-segmentation", "tx-udp_tnl-csum-segmentation")
"""vmxnet3 breaks VXLAN unless checksum offloading is off (siderolabs/talos#3143 and #10238)."""
TALOS_PLATFORMS = frozendict(
    {
        METAL: PlatformTraits("iso", sets_network=False),
        "akamai": PlatformTraits("raw.gz"),
        "alibabacloud": PlatformTraits("qcow2", vip=None, has_nat=True),
        "aws": PlatformTraits("raw.xz", vip=None, has_nat=True),
        "azure": PlatformTraits("vhd.xz", vip=None, has_nat=True),
        "cloudstack": PlatformTraits("raw.gz"),
        "digital-ocean": PlatformTraits("raw.gz", vip=None),
        "exoscale": PlatformTraits("qcow2"),
        "gcp": PlatformTraits("raw.tar.gz", vip=None, has_nat=True),
        "hcloud": PlatformTraits("raw.xz", vip=VipKind("HCloudVIPConfig", "hcloud", "hcloudVipToken")),
        "nocloud": PlatformTraits("raw.xz"),
        "opennebula": PlatformTraits("raw.zst"),
        "openstack": PlatformTraits("raw.xz"),
        "oracle": PlatformTraits("qcow2", vip=None, has_nat=True),
        "scaleway": PlatformTraits("raw.zst", vip=None),
        "upcloud": PlatformTraits("raw.xz"),
        "vmware": PlatformTraits("ova", broken_offloads=_VMXNET3),
        "vultr": PlatformTraits("iso"),
    }
)
VIP_KINDS = tuple(dict.fromkeys(traits.vip for traits in TALOS_PLATFORMS.values() if traits.vip))
VIP_DOCUMENTS = tuple(kind.document for kind in VIP_KINDS)

if TYPE_CHECKING:
    TalosPlatform = str
else:
    TalosPlatform = Literal[tuple(TALOS_PLATFORMS)]

_INSTALLER = re.compile(r"(?:^|/)([a-z-]+)-installer(?:-secureboot)?(?:/|$)")


def platform_of_installer(installer: str) -> str:
    """Return the platform that an installer of an Image Factory is named after, or an empty string."""
    match = _INSTALLER.search(installer)
    return match[1] if match and match[1] in TALOS_PLATFORMS else ""
