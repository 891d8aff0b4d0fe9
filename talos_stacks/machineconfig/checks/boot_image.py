"""Check the image that a node boots: its Talos release, its system extensions and Secure Boot."""

import re
from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding, join_names
from talos_stacks.machineconfig.checks.waivers import is_waived
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS, defects_of
from talos_stacks.machinery.releases.talos_features import waits_for_extension_files
from talos_stacks.topology.images import EXTENSIONS

_FROM_RELEASE_TABLES = ("argument-conflict", "etcd-image", "own-argument")
"""The checks that depend on the arguments which a Talos release passes to a component."""
_MODULES = {
    "btrfs": ("btrfs",),
    "drbd drbd_transport_rdma drbd_transport_tcp": ("drbd",),
    "apex gasket": ("gasket-driver",),
    "hailo_pci": ("hailort",),
    "nvidia nvidia_drm nvidia_modeset nvidia_uvm": (
        *("nvidia-open-gpu-kernel-modules-lts", "nvidia-open-gpu-kernel-modules-production"),
        "nvidia-open-gpu-kernel-modules-new-feature",
        *("nonfree-kmod-nvidia-lts", "nonfree-kmod-nvidia-production"),
    ),
    "zfs": ("zfs",),
}
"""Kernel modules that Talos does not ship, and the extensions that provide them. Any one of those is enough."""
_MODULE_PROVIDERS = {module: extensions for modules, extensions in _MODULES.items() for module in modules.split()}
_NEEDS_SERVICE_CONFIG = (
    "bird2",
    "cloudflared",
    "lldpd",
    "nebula",
    "netbird",
    "newt",
    "nut-client",
    "tailscale",
    "zerotier",
)
"""Extensions whose service (of the same name) waits for a config, as of siderolabs/extensions 1.10 to 1.15."""
EXTENSION_FILES = {"multipath-tools": ("multipath.conf",), "nfs-server": ("exports", "netconfig")}
"""The files in /etc that the service of an extension waits for."""
LONGHORN_EXTENSIONS = ("siderolabs/iscsi-tools", "siderolabs/util-linux-tools")
"""They have iscsiadm and fstrim. Source: "Talos Linux Support" in the documentation of Longhorn 1.12."""
_NEEDS_MODULE = {
    "cachefiles": ("cachefilesd",),
    "nvidia": tuple(
        f"nvidia-{name}-{branch}"
        for name in ("container-toolkit", "fabricmanager")
        for branch in ("lts", "production", "new-feature")
    ),
    "zfs": ("zfs",),
}
"""Kernel modules that nothing loads by itself, and the extensions whose service waits for their device or driver."""
SECURE_BOOT_FIRMWARE = "secure-boot-firmware"


def check_release_defects(final: FinalConfig) -> Iterator[Finding]:
    """Reject a Talos release that was withdrawn or has a published serious defect."""
    talos, image = final.talos, final.node.image
    path = ("images", image, "talos") if final.topology.image_of(final.node).talos else ("versions", "talos")
    for defect in defects_of(talos):
        if defect.trigger and not _is_set(final, *defect.trigger):
            continue
        if defect.scheduler_only and not final.node.is_controlplane:
            continue
        message = f"{defect.problem} (https://github.com/siderolabs/talos/issues/{defect.issue})"
        finding = Finding.at(path, talos, message, f"use the latest {talos.contract} release")
        yield replace(finding, is_guess=defect.scheduler_only and not final.find("cluster", "scheduler", "config"))


def as_warning_if_untested(final: FinalConfig, finding: Finding) -> Finding:
    """Turn an error into a warning if it rests on a table that does not cover the node's Talos version."""
    is_assumed = finding.check in _FROM_RELEASE_TABLES and final.talos.contract == NEXT_TALOS
    if not is_assumed or is_waived(final.topology, finding):
        return finding
    message = f"{finding.message} (if Talos {NEXT_TALOS} behaves like {NEWEST_TALOS})"
    return replace(finding, message=message, check="unverified-argument")


def _is_set(final: FinalConfig, kind: str, field: str) -> bool:
    return any(document.values.get(field) for document in final.configuration.of_kind(kind))


def check_required_extensions(final: FinalConfig) -> Iterator[Finding]:
    """Reject a kernel module or extension service whose system extension is missing from the node's image."""
    image = final.topology.image_of(final.node)
    for kind, name, title, path, extensions in _requirements(final) if image.has_known_contents else ():
        if extensions and not any(map(image.has, extensions)):
            message = f"{kind} {name} requires siderolabs/{extensions[0]}, which is not in image {final.node.image}"
            hint = f"add it to images.{final.node.image}.extensions in the stack file"
            yield final.finding(message, hint, title=title, path=path, value=name)


def check_extension_configs(final: FinalConfig) -> Iterator[Finding]:
    """Reject an extension service without its config or its kernel module, because the node never finishes booting."""
    image = final.topology.image_of(final.node)
    configured = {document.name for document in final.configuration.of_kind("ExtensionServiceConfig")}
    for extension in _NEEDS_SERVICE_CONFIG:
        if image.has(extension) and extension not in configured:
            message = f"siderolabs/{extension} in image {final.node.image} has no configuration"
            hint = f"add a patch with an ExtensionServiceConfig named {extension}, or remove the extension"
            yield final.finding(f"{message}, so the node will not finish booting", hint)
    files = {document.name for document in final.configuration.of_kind("EtcFileConfig")}
    for extension, needed in EXTENSION_FILES.items() if waits_for_extension_files(final.talos) else ():
        if image.has(extension) and (missing := [name for name in needed if name not in files]):
            message = f"siderolabs/{extension} in image {final.node.image} waits for {join_names(missing)} in /etc"
            hint = "add a patch with an EtcFileConfig of each such name, or remove the extension"
            yield final.finding(f"{message}, so the node will not finish booting", hint)
    # A module such as nvidia_uvm loads the one that it depends on.
    loaded = {re.split("[-_]", name)[0] for _, _, name in final.all_at("machine", "kernel", "modules", "*", "name")}
    for module, extensions in _NEEDS_MODULE.items():
        if module not in loaded and (waiting := next(filter(image.has, extensions), None)):
            message = f"siderolabs/{waiting} in image {final.node.image} waits for the kernel module {module}"
            otherwise = "give nodes without a GPU another image" if module == "nvidia" else "remove the extension"
            hint = f"add a patch that loads {module}, or {otherwise}"
            yield final.finding(f"{message}, so the node will not finish booting", hint)


def check_longhorn_extensions(final: FinalConfig) -> Iterator[Finding]:
    """Reject a node that runs pods and lacks a system extension that Longhorn needs, if the stack uses Longhorn."""
    topology, node = final.topology, final.node
    has_preset = any(check.preset == "longhorn" for check in topology.rollout.health_checks)
    has_chart = any((chart.chart or name) == "longhorn" for name, chart in topology.manifests.charts.items())
    is_tainted = any(taint["effect"] != "PreferNoSchedule" for taint in node.known_role.registered_taints)
    runs_pods = not is_tainted and (topology.allow_scheduling_on_control_planes or not node.is_controlplane)
    image = topology.image_of(node)
    if not (has_preset or has_chart) or not runs_pods or not image.has_known_contents:
        return
    if missing := [name for name in LONGHORN_EXTENSIONS if not image.has(name)]:
        message = f"Longhorn needs {join_names(missing)}, which image {node.image} lacks"
        hint = f"add that to images.{node.image}.extensions, or waive this check if Longhorn does not run on the node"
        yield final.finding(message, hint)


def _requirements(final: FinalConfig) -> Iterator[tuple[str, str, str, tuple[str | int, ...], tuple[str, ...]]]:
    """Yield the kind, name, document title, path and providing extensions of each module or service in use."""
    for title, path, name in final.all_at("machine", "kernel", "modules", "*", "name"):
        yield "kernel module", name, title, path, _MODULE_PROVIDERS.get(name, ())
    for title, path, name in final.all_at("name", kinds=("ExtensionServiceConfig",)):
        yield "service", name, title, path, (name,) if f"siderolabs/{name}" in EXTENSIONS else ()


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
            " no keys (docs/how-to/openstack.md#secure-boot)"
        )
        finding = Finding.at(("images", node.image, "secureBoot"), True, message, hint)
        yield replace(finding, location=replace(finding.location, nodes=(node.name,)), check=SECURE_BOOT_FIRMWARE)
