"""Check the hostname, installer, kernel arguments, labels, taints and control plane settings of a node."""

import re
from collections.abc import Iterator, Set

from talos_stacks.core.trees import once_per_object
from talos_stacks.findings import Finding, format_path
from talos_stacks.machineconfig.checks.node_patches import NodePatches, PatchPart
from talos_stacks.machineconfig.checks.waivers import has_wide_waiver
from talos_stacks.machineconfig.contracts.conversion import HOSTNAME
from talos_stacks.machineconfig.layers import layer_folders
from talos_stacks.machineconfig.model import PATCH, Entry
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery.releases.talos_features import (
    registers_worker_taints,
    uses_hostname_document,
    uses_uki_cmdline,
)
from talos_stacks.machinery.yaml.booleans import parse_boolean
from talos_stacks.topology import Topology
from talos_stacks.topology.role import worker_may_set

_REGISTER_WITH_FQDN = ("machine", "kubelet", "registerWithFQDN")
KERNEL_ARGUMENTS = ("machine", "install", "extraKernelArgs")
USE_UKI_CMDLINE = ("machine", "install", "grubUseUKICmdline")
_KUBELET_LABELS = ("machine", "kubelet", "extraArgs", "node-labels")
_ETCD = ("cluster", "etcd")

CONTROL_PLANE_FIELDS = (
    *(("cluster", name) for name in ("apiServer", "controllerManager", "scheduler", "proxy", "coreDNS")),
    *(("cluster", name) for name in ("inlineManifests", "extraManifests", "extraManifestHeaders")),
    *(("cluster", name) for name in ("adminKubeconfig", "allowSchedulingOnControlPlanes")),
    ("cluster", "externalCloudProvider", "manifests"),  # not "enabled", which every kubelet needs
    ("cluster", "network", "cni"),
    ("machine", "controlPlane"),
    ("machine", "features", "kubernetesTalosAPIAccess"),
)
"""Settings that a worker ignores."""

_LABEL_HINT = "use another prefix, or move a node-role.kubernetes.io label to roles.NAME.labels in the stack file"


def check_hostname(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a hostname that differs from the node's name, or that is set in the wrong place for the contract.

    The other place is valid once a patch has deleted the contract's own.
    """
    contract, since = node_patches.topology.versions.contract, uses_hostname_document.contract
    uses_document = uses_hostname_document(contract)
    fields, documents = list(node_patches.v1alpha1_fields(*HOSTNAME)), list(node_patches.of_kind("HostnameConfig"))
    for part, entry in ((part, entry) for part, entry in fields if not entry.is_empty):
        if uses_document and documents:
            message = f"{format_path(HOSTNAME)} is not allowed from contract {since} on (using {contract})"
            hint = "remove it: the built-in patch 10-hostname sets HostnameConfig"
            yield node_patches.finding(part, entry, message, hint)
        elif entry.get(PATCH) is None and not _names_node(entry.text, node_patches):
            yield _other_hostname(node_patches, part, entry)
    for part in documents:
        hostname = part.document.root.get("hostname")
        if not uses_document and not (fields and fields[-1][1].get(PATCH) is not None):
            message = f"HostnameConfig requires contract {since} or later (using {contract})"
            hint = f"remove it: the built-in patch 10-hostname sets {format_path(HOSTNAME)}"
            yield node_patches.finding(part, None, message, hint)
        elif hostname is not None and not _names_node(hostname.text, node_patches):
            yield _other_hostname(node_patches, part, hostname)


def _names_node(hostname: str, node_patches: NodePatches) -> bool:
    """Return whether the Node gets the node's name. Talos lowercases a hostname, and by default drops its domain."""
    keeps_domain = any(parse_boolean(entry.text) for _, entry in node_patches.fields(*_REGISTER_WITH_FQDN))
    return (hostname if keeps_domain else hostname.partition(".")[0]).lower() == node_patches.node.name


def check_hostname_auto(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a HostnameConfig that has both a fixed hostname and an automatic one.

    The last patch that sets ``auto`` wins. If none does, Talos's validation of the final config decides.
    """
    last, has_hostname = None, False
    for part in node_patches.of_kind("HostnameConfig"):
        auto = part.document.root.get("auto")
        has_hostname = has_hostname or part.document.root.get("hostname") is not None
        last = (part, auto) if auto is not None else last
    if has_hostname and last is not None and last[1].text != "off":
        message = f"HostnameConfig sets both a hostname and auto: {last[0].format_value(last[1])}"
        yield node_patches.finding(last[0], last[1], message, 'set auto: "off"')


def check_installer_image(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a different installer image, because the next upgrade would change the platform, extensions or version."""
    installer = node_patches.facts.installer
    for part, entry in node_patches.fields("machine", "install", "image"):
        if entry.text.partition("@")[0] not in ("", installer):  # empty-unsets-nothing reports an empty value
            message = f"sets the installer image {part.format_value(entry)}, but the stack file specifies {installer}"
            hint = f"set versions.talos or images.{node_patches.node.image} in the stack file instead"
            yield node_patches.finding(part, entry, message, hint)


def check_kernel_arguments(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject machine.install.extraKernelArgs from contract v1.12 on, where the image supplies the kernel command line.

    The arguments are allowed if GRUB builds the command line instead (grubUseUKICmdline: false).
    """
    contract = node_patches.topology.versions.contract
    if _allows_kernel_arguments(node_patches):
        return
    for part, entry in node_patches.fields(*KERNEL_ARGUMENTS):
        if entry.items and not part.patch.is_built_in:
            message = f"{format_path(KERNEL_ARGUMENTS)} is not allowed from contract v1.12 on (using {contract})"
            hint = f"move the arguments to images.{node_patches.node.image}.extraKernelArgs in the stack file"
            yield node_patches.finding(part, entry, message, hint)


def check_grub_only_arguments(node_patches: NodePatches) -> Iterator[Finding]:
    """Warn about machine.install.extraKernelArgs that the image lacks, because systemd-boot ignores that field.

    Talos installs systemd-boot on UEFI firmware, and GRUB only for a legacy BIOS (NewAuto in its package bootloader).
    """
    node = node_patches.node
    image = node_patches.topology.image_of(node)
    boots_with_grub = image.customization.bootloader == "grub" or node.has_legacy_bios
    if boots_with_grub or not _allows_kernel_arguments(node_patches):
        return
    for part, entry in node_patches.fields(*KERNEL_ARGUMENTS):
        if any(item.text not in image.extra_kernel_args for item in entry.retained_items):
            message = f"{format_path(KERNEL_ARGUMENTS)} has no effect if the node boots with systemd-boot, as UEFI does"
            hint = (
                f"move the arguments to images.{node.image}.extraKernelArgs in the stack file, which upgrades the node"
            )
            yield node_patches.finding(part, entry, message, hint)


def _allows_kernel_arguments(node_patches: NodePatches) -> bool:
    is_turned_off = [parse_boolean(entry.text) for _, entry in node_patches.fields(*USE_UKI_CMDLINE)][-1:] == [False]
    return is_turned_off or not uses_uki_cmdline(node_patches.topology.versions.contract)


def check_worker_labels(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a node label that a worker may not set on itself, because all of its labels then fail silently."""
    for part, entry in _worker_map_entries(node_patches, "nodeLabels"):
        if not worker_may_set(str(entry.path[-1])):
            message = (
                f"a worker may not set the label {part.format_key(entry)} on itself, so none of its labels would apply"
            )
            yield node_patches.finding(part, entry, message, _LABEL_HINT)


def check_kubelet_labels(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a restricted label in the kubelet's node-labels argument, because the kubelet does not start."""
    for part, labels in node_patches.fields(*_KUBELET_LABELS):
        for entry in labels.items or (labels,):
            for label in (pair.partition("=")[0].strip() for pair in entry.text.split(",")):
                if not worker_may_set(label):
                    message = f"the kubelet will not start: a node may not set the label {label} on itself"
                    yield node_patches.finding(part, entry, message, _LABEL_HINT)


def check_worker_taints(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject machine.nodeTaints on a worker before Talos 1.14, because a worker may not change its own taints.

    A worker can register with taints, and Talos 1.14 and later does this automatically. Talos leaves a taint alone
    that the Node already has.
    """
    if registers_worker_taints(node_patches.talos):
        return
    for part, entry in _worker_map_entries(node_patches, "nodeTaints"):
        is_registered = str(entry.path[-1]) in _registered_taint_keys(node_patches)
        if is_registered and not has_wide_waiver(node_patches.topology, "worker-taint", node_patches.node.name):
            continue
        message = f"a worker may not set the taint {part.format_key(entry)} on itself"
        hint = "use machine.kubelet.extraConfig.registerWithTaints, which applies when the node registers"
        yield node_patches.finding(part, entry, message, hint)


def _registered_taint_keys(node_patches: NodePatches) -> Iterator[str]:
    for _, taints in node_patches.fields("machine", "kubelet", "extraConfig", "registerWithTaints"):
        yield from (key.text for taint in taints.retained_items if (key := taint.get("key")))
    for _, argument in node_patches.fields("machine", "kubelet", "extraArgs", "register-with-taints"):
        for entry in argument.items or (argument,):
            yield from (re.split("[=:]", taint)[0] for taint in entry.text.split(","))


def _worker_map_entries(node_patches: NodePatches, key: str) -> Iterator[tuple[PatchPart, Entry]]:
    """Yield the entries that a worker's patches set in a map under ``machine``, ignoring deletions."""
    for part, mapping in node_patches.fields("machine", key) if not node_patches.node.is_controlplane else ():
        yield from ((part, entry) for entry in mapping.keys if entry.get(PATCH) is None and entry.path[-1] != PATCH)


def check_worker_etcd(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject etcd's settings in a worker's patches, even as a deletion, because Talos rejects them."""
    if node_patches.node.is_controlplane:
        return
    for part, entry in node_patches.fields(*_ETCD):
        message = "cluster.etcd is not allowed on a worker"
        yield node_patches.finding(part, entry, message, f"move it to {part.control_plane_place}")
    for part in node_patches.of_kind("EtcdCAConfig", "EtcdMemberConfig"):
        message = f"{part.document.kind} is not allowed on a worker"
        yield node_patches.finding(part, None, message, f"move it to {part.control_plane_place}")


def check_control_plane_settings(node_patches: NodePatches) -> Iterator[Finding]:
    """Reject a control plane setting that reaches only workers, or that gives a worker a secret."""
    if node_patches.node.is_controlplane:
        return
    for part, entry, name in _control_plane_settings(node_patches):
        hint = f"move it to {part.control_plane_place}"
        if part.patch.is_secret and _has_secret(entry):
            message = f"{name} is a control plane setting, and this patch would give its secret to a worker"
            yield node_patches.finding(part, entry, message, hint)
        elif part.layer not in _control_plane_layers(node_patches.topology):
            yield node_patches.finding(part, entry, f"{name} is a control plane setting, and workers ignore it", hint)


def _has_secret(entry: Entry) -> bool:
    """Return whether a value, or any key or value in it, has a secret. The rest of its file does not count."""
    return any(has_placeholder(f"{inner.path[-1:]} {inner.text}") for inner in entry.walk())


def _control_plane_settings(node_patches: NodePatches) -> Iterator[tuple[PatchPart, Entry, str]]:
    """Yield each field or document that a worker ignores, with its name. Talos itself rejects the other documents."""
    for path in CONTROL_PLANE_FIELDS:
        for part, entry in node_patches.v1alpha1_fields(*path):
            if not entry.is_empty and entry.get(PATCH) is None:
                yield part, entry, format_path(path)
        yield from ((part, entry, part.title) for part, entry in node_patches.entry_documents(*path))


@once_per_object
def _control_plane_layers(topology: Topology) -> Set[str]:
    return {level for node in topology.controlplanes for level in layer_folders(topology, node)}


def _other_hostname(node_patches: NodePatches, part: PatchPart, entry: Entry) -> Finding:
    name = node_patches.node.name
    message = f"sets the hostname {part.format_value(entry)}, but the stack file names the node {name}"
    return node_patches.finding(part, entry, message, "remove it")
