"""System extensions: what a patch needs of them, and the image has."""

from collections.abc import Iterator

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.checks.configuration import Final
from talos_stacks.topology.extensions import EXTENSIONS

_MODULES = {
    "btrfs": ("btrfs",),
    "drbd drbd_transport_rdma drbd_transport_tcp": ("drbd",),
    "apex gasket": ("gasket-driver",),
    "hailo_pci": ("hailort",),
    "nvidia nvidia_drm nvidia_modeset nvidia_uvm": (
        *("nvidia-open-gpu-kernel-modules-lts", "nvidia-open-gpu-kernel-modules-production"),
        *("nonfree-kmod-nvidia-lts", "nonfree-kmod-nvidia-production"),
    ),
    "zfs": ("zfs",),
}
"""Kernel modules that Talos itself does not have, and the extensions of which any one brings them."""
_FROM = {module: extensions for modules, extensions in _MODULES.items() for module in modules.split()}
_WAITING = ("bird2", "cloudflared", "lldpd", "nebula", "netbird", "newt", "nut-client", "tailscale", "zerotier")
"""Extensions whose service of the same name depends on a configuration: as in siderolabs/extensions 1.10 to 1.14."""


def has_the_extensions_that_it_needs(final: Final) -> Iterator[Finding]:
    """A kernel module or service of a system extension has that extension in the machine's image."""
    image = final.topology.image_of(final.node)
    for what, name, title, path, extensions in _needed(final):
        if extensions and not any(map(image.has, extensions)):
            message = f"{what} {name} comes with siderolabs/{extensions[0]}, which the image {final.node.image} lacks"
            cure = f"add it to images.{final.node.image}.extensions in the stack file"
            yield final.finding(message, cure, title=title, path=path, value=name)


def configures_the_services_that_wait(final: Final) -> Iterator[Finding]:
    """An extension whose service waits for an ExtensionServiceConfig has one: Talos does not end its boot without."""
    image = final.topology.image_of(final.node)
    configured = {document.name for document in final.configuration.of_kind("ExtensionServiceConfig")}
    for extension in _WAITING:
        if image.has(extension) and extension not in configured:
            message = f"siderolabs/{extension} of the image {final.node.image} waits for a configuration"
            cure = f"add a patch with an ExtensionServiceConfig named {extension}, or take the extension out"
            yield final.finding(f"{message}, and the boot does not end without", cure)


def _needed(final: Final) -> Iterator[tuple[str, str, str, tuple[str | int, ...], tuple[str, ...]]]:
    """What a patch asks for, with its name, its document and path, and the extensions of which one brings it."""
    for title, path, name in (
        *final.all_at("machine", "kernel", "modules", "*", "name"),
        *final.all_at("name", kinds=("KernelModuleConfig",)),
    ):
        yield "the kernel module", name, title, path, _FROM.get(name, ())
    for title, path, name in final.all_at("name", kinds=("ExtensionServiceConfig",)):
        yield "the service", name, title, path, (name,) if f"siderolabs/{name}" in EXTENSIONS else ()
