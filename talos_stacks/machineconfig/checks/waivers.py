"""Decide which findings are reported: drop the duplicates, and apply the stack file's waivers."""

from collections.abc import Collection, Iterable, Iterator

from talos_stacks.core.formats.stack_file import NARROWED_CHECKS
from talos_stacks.findings import Finding, Location, Path, nearest
from talos_stacks.machineconfig.ingress import CNI_CHANGE
from talos_stacks.machineconfig.layers import is_imported_patch
from talos_stacks.machineconfig.paths import MAIN, format_config_path
from talos_stacks.machineconfig.version_changes.table import SUMMARIES
from talos_stacks.machinery.fields import v1alpha1_field_of
from talos_stacks.topology import Topology, Waiver
from talos_stacks.topology.claims import SHARED_WITH_STACK
from talos_stacks.topology.talos_platforms import VIP_DOCUMENTS

MANAGED_FIELD, TALOS_REJECTS, CONTRACT_FORMAT = "topology-owned", "talos-refuses", "form-of-contract"
DECODING_CHECKS = frozenset(("key-twice", "patch-word", "unknown-key", "wrong-type"))
"""Checks whose invalid values are dropped from the config, so that the rest of it can be checked."""
_PER_PATCH_CHECKS = frozenset(("document-and-field", "host-name", "kernel-arguments", "vip", "worker-etcd"))
"""Checks that inspect a path in every patch of a node, where Talos validates only the merged result."""


PREFERRED_CHECKS = (MANAGED_FIELD, "list-doubles", "node-mask")
"""Final config checks that take precedence over other findings at the same path."""
TOKEN_ISSUER, ETCD_UPGRADE = "token-issuer", "etcd-upgrade"
BREAKING_CHANGE = "breaking-change"
ENCRYPTION_PROVIDER = "encryption-provider"
UNMANAGED_ENDPOINT = "unmanaged-endpoint"
WORKER_RENAME = "worker-rename"
UNLISTED_NODES = "unlisted-nodes"
CHANGE_CHECKS = {
    TOKEN_ISSUER: "Reject a change that invalidates the service account tokens of running pods.",
    CNI_CHANGE: "Reject a change of the CNI or of kube-proxy in a running cluster.",
    ETCD_UPGRADE: "Reject a change of the etcd version that a running cluster cannot take.",
    BREAKING_CHANGE: "Reject a change that breaks a volume, the cluster's DNS or the trust between its parts.",
    ENCRYPTION_PROVIDER: "Reject removing an encryption provider that older Secrets may still need.",
    UNMANAGED_ENDPOINT: "Reject stopping a kubeadm control plane before the endpoint leads to its successor.",
    WORKER_RENAME: "Reject renaming a worker, whose pods would restart without a drain.",
    UNLISTED_NODES: "Reject a CA rotation that cuts off a ready Node which the stack does not list.",
    **SUMMARIES,
}
"""The summaries of the change rules that can be waived. They need the state, so only a preview or update runs them."""
NODE_FAULT = "node-fault"
"""The id of the checks that query a node: whether its config fits its hardware, and whether it took effect."""
PLAINTEXT_SECRET, KEY_IN_GIT = "plaintext-secret", "key-in-git"
PROJECT_CHECKS = {
    PLAINTEXT_SECRET: "Reject a secret that the stack file holds unencrypted.",
    KEY_IN_GIT: "Reject a private key that Git would commit, anywhere in the repository.",
    SHARED_WITH_STACK: "Reject a new cluster that uses the GitOps directory, backups or machines of another stack.",
}
"""The summaries of the checks that read more of the project than one topology and its patches."""
REMOVED_BY_IMPORT = "removed-by-import"
"""The id of a warning whose ``value`` is the patch file that loses a setting."""
_RELAXED = (
    *("address-of-pods", "address-twice", "firewall-locks-out", "node-mask", "static-pod-twice"),
    *("control-plane-only", "document-twice", "vip", "vlan-mtu", "open-security-groups", "open-port-forwards"),
    "unapplied-etcd",
)
"""Other checks that apply, or once applied, to working configs. An unused waiver causes only a warning."""
_HARMLESS_CHECKS = (
    CONTRACT_FORMAT,
    "control-plane-only",
    "delete-misses",
    "document-and-field",
    "installer",
    "list-doubles",
)
"""The checks of where and how a patch sets something. Talos's own validation still rejects a real conflict."""
_HARMLESS_FIELDS = {
    MANAGED_FIELD: ("clusterName", "controlPlane"),
    "machine-secrets": ("id", "secret", "secretboxEncryptionSecret", "serviceAccount"),
}
"""The keys of ``cluster`` that a stack file may have to spell differently, and the secrets that are never rotated."""


def is_duplicate(finding: Finding, other: Finding) -> bool:
    if other.check == "node-mask" and other.location.is_in_stack_file:  # Talos also checks a KubeNetworkConfig
        is_same_subnet = finding.location.document == "KubeNetworkConfig" and finding.value == other.value
        return finding.check == TALOS_REJECTS and is_same_subnet
    return _is_duplicate_on_node(finding, other)


def _is_duplicate_on_node(finding: Finding, other: Finding) -> bool:
    here, there = finding.location, other.location
    if here.nodes != there.nodes or finding.check == other.check:
        return False
    if other.check == MANAGED_FIELD and there.path == ("machine", "type"):
        return finding.check == TALOS_REJECTS  # Talos validated it as the wrong machine type
    if other.check == CONTRACT_FORMAT:  # Talos reports the document and the whole section
        is_same_section = here.document == there.document and _is_within(there, here)
        return finding.check == TALOS_REJECTS and (is_same_section or (there.document,) in finding.also)
    if here.document != there.document:
        return False
    if other.check == "document-twice":  # list entries that are in both documents
        return finding.check == "list-doubles"
    if other.check in DECODING_CHECKS:  # the value there was dropped
        is_whole_document = other.check == "patch-word" and len(there.path) == 1
        return _is_within(here, there) or (here.file == there.file and (is_whole_document or _is_within(there, here)))
    if not _is_within(here, there):
        return False
    if other.check == MANAGED_FIELD or other.check in _PER_PATCH_CHECKS:
        return finding.check == TALOS_REJECTS
    if finding.value and other.value:
        return finding.value == other.value
    in_a_list = without_indexes(there.path) != there.path
    return not in_a_list and there.file != "" and (here.file, here.line) == (there.file, there.line)


def _is_within(location: Location, other: Location) -> bool:
    """Return whether ``location`` is at or below ``other``, ignoring list indexes."""
    keys = without_indexes(other.path)
    return location.path == other.path if not keys else without_indexes(location.path)[: len(keys)] == keys


def without_indexes(path: Path) -> Path:
    return tuple(part for part in path if isinstance(part, str))


def is_waived(topology: Topology, finding: Finding) -> bool:
    """Return whether the stack file waives a finding. A finding without a check id cannot be waived.

    An imported patch needs no waiver for a setting that works, and that a new cluster would only write differently.
    """
    if is_imported_patch(topology, finding.location.file) and _is_harmless(topology, finding):
        return True
    return any(_covers(waiver, finding) for waiver in topology.waivers)


def has_wide_waiver(topology: Topology, check: str, node: str) -> bool:
    """Return whether a waiver covers all findings of a check on a node.

    Such a waiver is an error if it is unused, so a check keeps reporting to it what earlier releases rejected wrongly.
    """
    waivers = (waiver for waiver in topology.waivers if waiver.path is None and waiver.value is None)
    return any(waiver.check == check and waiver.node in (None, node) for waiver in waivers)


def _is_harmless(topology: Topology, finding: Finding) -> bool:
    location = finding.location
    field = v1alpha1_field_of(location.document, location.path) or location.path
    if finding.check == "vip":  # the stack key is for a VIP that all control planes share
        if any(finding.value in map(str, node.every_address) for node in topology.nodes):
            return False
        return not topology.network.vips or location.document.startswith(VIP_DOCUMENTS)  # a link can have several
    if finding.check == "api-certificate":  # clients use the endpoint, whose name Talos adds
        return finding.value in map(str, topology.network.vips) and finding.value != topology.endpoint.host
    if finding.check == MANAGED_FIELD and field == ("machine", "install", "disk"):  # a selector takes precedence
        disks = (topology.node(name).selected_disk for name in location.nodes)
        return location.path == field and all(disk and not disk.path for disk in disks)
    is_listed = any(field[:2] == ("cluster", key) for key in _HARMLESS_FIELDS.get(finding.check, ()))
    return is_listed or finding.check in _HARMLESS_CHECKS


def check_waivers(
    topology: Topology, findings: Iterable[Finding], checks: Collection[str], *, completed: Collection[str]
) -> Iterator[Finding]:
    """Report waivers for unknown checks, and waivers that match no finding.

    A waiver counts as unused only if its check is in ``completed``, meaning that it ran on every node. An unused waiver
    with a path, or of a narrowed check, is left to ``check_narrow_waivers``.
    """
    findings = tuple(findings)
    for index, waiver in enumerate(topology.waivers):
        path = ("waivers", index, "check")
        if waiver.check not in checks:
            suggestion = nearest(waiver.check, checks)
            hint = f'did you mean "{suggestion}"?' if suggestion else "use the id in brackets at the end of the finding"
            yield Finding.at(path, waiver.check, "is not a known check id", hint)
        elif waiver.check in completed and not _is_narrow(waiver):
            yield from _report_if_unused(index, waiver, findings)


def check_narrow_waivers(
    topology: Topology, findings: Collection[Finding], *, completed: Collection[str]
) -> Iterator[Finding]:
    """Warn about unused waivers that have a path. They hide little, and an ordinary change can end their finding."""
    for index, waiver in enumerate(topology.waivers):
        if waiver.check in completed and _is_narrow(waiver):
            yield from _report_if_unused(index, waiver, findings)


def waiver_path(finding: Finding) -> str:
    """Return the ``path`` of a waiver for a finding. List indexes are left out, because entries can move."""
    location = finding.location
    return format_config_path(location.document or MAIN, without_indexes(location.path))


def _is_narrow(waiver: Waiver) -> bool:
    return bool(waiver.path) or waiver.check in (*NARROWED_CHECKS, *_RELAXED, REMOVED_BY_IMPORT)


def _report_if_unused(index: int, waiver: Waiver, findings: Iterable[Finding]) -> Iterator[Finding]:
    if not any(_covers(waiver, finding) for finding in findings):
        scope = f" for {waiver.node}" if waiver.node else ""
        yield Finding.at(("waivers", index, "check"), waiver.check, f"matches no finding{scope}", "remove the waiver")


def _covers(waiver: Waiver, finding: Finding) -> bool:
    end = NARROWED_CHECKS.get(waiver.check) if finding.check.startswith("unapplied-") else None
    location = finding.location
    field = v1alpha1_field_of(location.document, location.path) or location.path
    return (
        (waiver.check == finding.check or (end is not None and field[-len(end) :] == end))
        and (waiver.node is None or waiver.node in finding.location.nodes)
        and (waiver.path is None or waiver.path == waiver_path(finding))
        and waiver.value in (None, finding.value)
    )
