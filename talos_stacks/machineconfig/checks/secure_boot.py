"""Check that a platform's firmware can boot a Secure Boot image."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.final_config import FinalConfig

ID = "secure-boot-firmware"


def check_firmware(final: FinalConfig) -> Iterator[Finding]:
    """Warn about Secure Boot on OpenStack, whose usual firmware does not trust Talos.

    Nova takes the host's first firmware with Secure Boot (``get_loader`` in virt/libvirt/host.py), which normally has
    Microsoft's keys. Talos enrolls its own key only in firmware that has none.
    """
    topology, node = final.topology, final.node
    if topology.platform.kind == "openstack" and topology.image_of(node).secure_boot:
        message = "makes servers that do not boot on most clouds, whose firmware trusts only Microsoft's keys"
        hint = (
            "remove it, or waive this check if the cloud's operator confirms that the firmware has the image's key or"
            " no keys (docs/reference/openstack.md#secure-boot)"
        )
        finding = Finding.at(("images", node.image, "secureBoot"), True, message, hint)
        yield replace(finding, location=replace(finding.location, nodes=(node.name,)), check=ID)
