"""Validate rendered patches and final machine configs before anything is applied.

To add a check, write a function that yields findings and register it with an id in one of the tables below. The first
paragraph of its docstring is the summary that users see in the list of checks.
"""

import hashlib
import inspect
import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Generic, Literal, TypeVar

from talos_stacks.findings import Finding, format_path, merge_by_node
from talos_stacks.machineconfig.checks import (
    addresses,
    argument_conflicts,
    arguments,
    boot_image,
    cni,
    components,
    conflicts,
    contract_format,
    control_plane_needs,
    disks,
    documents,
    file_syntax,
    files,
    final,
    firewall,
    first_match,
    interfaces,
    kube_proxy,
    lists,
    machine,
    managed_fields,
    manifests,
    network,
    primary_link,
    registries,
    runtime_values,
    secrets,
    structure,
    takeover,
    talos_access,
    talos_platform,
    talosctl,
    values,
)
from talos_stacks.machineconfig.checks.expected_settings import UNAPPLIED_CHECKS
from talos_stacks.machineconfig.checks.node_patches import NodePatches
from talos_stacks.machineconfig.checks.secrets import MARKER
from talos_stacks.machineconfig.checks.unapplied_keys import check_removed_values, check_stack_keys
from talos_stacks.machineconfig.checks.waivers import (
    CHANGE_CHECKS,
    DECODING_CHECKS,
    MANAGED_FIELD,
    NODE_FAULT,
    PREFERRED_CHECKS,
    PROJECT_CHECKS,
    REMOVED_BY_IMPORT,
    TALOS_REJECTS,
    check_narrow_waivers,
    check_waivers,
    is_duplicate,
    is_waived,
)
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.layers import has_import_name
from talos_stacks.machineconfig.model import Patch, redact_finding
from talos_stacks.machineconfig.placeholder import finding_with_markers
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.topology import Topology
from talos_stacks.topology.claims import SHARED_WITH_STACK

_UNRENDERED = "template-in-plain-file"
_MERGE_FAILED = "cannot-be-merged"


@dataclass(frozen=True)
class Check[S]:
    """A check function and its id. Each finding ends with the id, and waivers refer to it."""

    id: str
    find: Callable[[S], Iterator[Finding]]
    warning: bool = False
    ignores_placeholders: bool = False
    """Whether to drop findings about secret placeholders, whose real values are not known yet."""
    per_patch: bool = False
    """Whether the check judges each patch alone, and reads nothing of the node but its machine type and Talos version.

    A patch that passes is then not checked again for the next such node."""
    fatal: bool = False
    """Whether every finding ``is_fatal``. A check that also has other findings sets that field itself."""
    scope: Literal["node", "cluster"] | None = None
    """Makes the findings errors only if they are new: to their node, or to the cluster. Otherwise they are warnings.

    The check also runs on the deployed configs, and its messages identify the findings. One that names no node is
    always about the cluster."""

    @property
    def summary(self) -> str:
        return docstring_summary(self.find)

    def findings(self, target: S) -> Iterator[Finding]:
        for finding in self.find(target):
            is_fatal, blocks = self.fatal or finding.is_fatal, bool(self.scope) and not finding.is_guess
            yield finding_with_markers(replace(finding, check=self.id, is_fatal=is_fatal, blocks_if_new=blocks))


def docstring_summary(function: Callable[..., object]) -> str:
    return " ".join((inspect.getdoc(function) or "").partition("\n\n")[0].split())


PATCH_CHECKS: tuple[Check[NodePatches], ...] = (
    Check(_UNRENDERED, structure.check_template_suffix, per_patch=True),
    Check("yaml", structure.check_yaml_syntax, per_patch=True),
    Check("key-twice", structure.check_duplicate_keys, per_patch=True),
    Check("mapping", structure.check_mapping, per_patch=True),
    Check("json-patch", file_syntax.check_json_patch, per_patch=True),
    Check("kind-and-version", structure.check_kind_and_version, per_patch=True),
    Check("unknown-kind", structure.check_document_kinds, per_patch=True),
    Check("unknown-key", structure.check_unknown_keys, per_patch=True),
    Check("patch-word", structure.check_patch_directives, per_patch=True),
    Check("wrong-type", structure.check_value_types, per_patch=True),
    Check("read-differently", values.check_misread_values, per_patch=True),
    Check("null-deletes-nothing", values.check_null_values, per_patch=True),
    Check("document-twice", documents.check_duplicate_documents),
    Check("document-rivals", documents.check_conflicting_kinds),
    Check("document-and-field", documents.check_conflicting_fields),
    Check("form-of-contract", contract_format.check_contract_format),
    Check("volume-name", documents.check_volume_names),
    Check("interface-twice", interfaces.check_duplicate_interfaces),
    Check("vlan-twice", interfaces.check_duplicate_vlans),
    Check("interface-name", interfaces.check_interface_names),
    Check("interface-named-and-selected", interfaces.check_name_and_selector),
    Check("interface-in-two-forms", interfaces.check_mixed_formats),
    Check("address", network.check_node_addresses),
    Check("dhcp-beside-address", network.check_dhcp),
    Check("vip", network.check_vip),
    Check("vip-twice", network.check_duplicate_vip),
    Check("own-link", primary_link.check_primary_link),
    Check("host-name", machine.check_hostname),
    Check("host-name-auto", machine.check_hostname_auto),
    Check("installer", machine.check_installer_image),
    Check(secrets.MARKER, secrets.check_secret_markers),
    Check("machine-secrets", secrets.check_machine_secrets, per_patch=True),
    Check("kernel-arguments", machine.check_kernel_arguments),
    Check("worker-label", machine.check_worker_labels, per_patch=True),
    Check("kubelet-label", machine.check_kubelet_labels, per_patch=True, fatal=True),
    Check("worker-taint", machine.check_worker_taints),
    Check("worker-etcd", machine.check_worker_etcd, per_patch=True),
    Check("control-plane-only", machine.check_control_plane_settings, per_patch=True),
    Check("manifest", manifests.check_inline_manifests),
)
"""Checks of rendered patches, in reporting order."""

WARNING_CHECKS: tuple[Check[NodePatches], ...] = (
    Check(secrets.IN_PLAINTEXT, secrets.check_plaintext_secrets, per_patch=True, scope="cluster"),
    Check(conflicts.PATCH_CONFLICT, conflicts.check_patch_conflicts, scope="cluster"),
    Check(conflicts.OBJECT_CONFLICT, conflicts.check_object_conflicts, scope="cluster"),
    Check("overwritten", managed_fields.check_overwritten_fields),
    Check("grub-only-arguments", machine.check_grub_only_arguments),
    Check("empty-search-domains", network.check_empty_search_domains),
)
"""Checks of rendered patches that only warn, or that reject only what is new."""

FINAL_CHECKS: tuple[Check[FinalConfig], ...] = (
    Check(TALOS_REJECTS, final.check_talos_errors, ignores_placeholders=True),
    Check(MANAGED_FIELD, managed_fields.check_managed_fields, ignores_placeholders=True),
    Check("missing-secret", secrets.check_kubernetes_secrets),
    Check("custom-links", network.check_custom_links),
    Check("platform-vip", talos_platform.check_vip_can_move, scope="cluster"),
    Check("address-behind-nat", talos_platform.check_address_is_on_link, scope="cluster"),
    Check("no-address", addresses.check_address_source),
    Check("no-address-guess", addresses.check_doubtful_address_source, warning=True),
    Check("release-defect", boot_image.check_release_defects, scope="cluster"),
    Check("api-certificate", final.check_api_server_sans),
    Check("api-port", final.check_api_server_port),
    Check("machine-certificate", final.check_machine_sans),
    Check("certificate-encoding", final.check_san_encoding, ignores_placeholders=True),
    Check("certificate-name", final.check_san_format, warning=True, ignores_placeholders=True),
    Check("kubelet-subnets", final.check_kubelet_subnets),
    Check("etcd-subnets", final.check_etcd_subnets),
    Check("etcd-second-network", final.check_etcd_second_network, warning=True, ignores_placeholders=True),
    Check("etcd-other-addresses", final.check_etcd_other_addresses, warning=True, ignores_placeholders=True),
    Check("floating-endpoint", final.check_floating_endpoint, warning=True),
    Check("message-size", final.check_message_size),
    Check("tpm-key", secrets.check_tpm_keys),
    Check(boot_image.SECURE_BOOT_FIRMWARE, boot_image.check_firmware, warning=True),
    Check("kms-only", secrets.check_kms_only, warning=True),
    Check("bus-path", disks.check_bus_paths, warning=True, ignores_placeholders=True),
    Check("kubeadm-encryption", secrets.check_kubeadm_encryption, warning=True),
    Check("kubeadm-etcd", takeover.check_etcd_version),
    Check("kubeadm-snapshot", takeover.check_etcd_backup),
    Check("whole-disk", disks.check_disk_selectors, ignores_placeholders=True),
    Check("whole-disk-guess", disks.check_ambiguous_selectors, warning=True),
    Check("disk-name", disks.check_disk_names, scope="node", ignores_placeholders=True),
    Check("too-large", disks.check_system_disk_capacity, ignores_placeholders=True),
    Check("no-room", disks.check_ephemeral_limit, scope="node"),
    Check("mount", files.check_mounts, warning=True, ignores_placeholders=True),
    Check(firewall.SECURITY_GROUPS, firewall.check_public_access, scope="node"),
    Check(firewall.PORT_FORWARDS, firewall.check_port_forwards, scope="node"),
    Check("firewall-locks-out", firewall.check_required_ports),
    Check("firewall-drops-answers", firewall.check_dropped_replies),
    Check(firewall.NODE_PORTS_CHECK, firewall.check_closed_node_ports, scope="cluster"),
    Check("vlan-mtu", interfaces.check_vlan_mtu, ignores_placeholders=True),
    Check("default-route-twice", interfaces.check_default_routes, ignores_placeholders=True),
    Check("link-name", interfaces.check_link_names),
    Check("address-of-pods", addresses.check_pod_subnet_overlap, ignores_placeholders=True),
    Check("address-of-services", addresses.check_service_subnet_overlap, warning=True, ignores_placeholders=True),
    Check("server-of-pods", addresses.check_external_servers, ignores_placeholders=True),
    Check("endpoint-elsewhere", addresses.check_endpoint_host_entry, warning=True, ignores_placeholders=True),
    Check("unusable-address", addresses.check_unusable_addresses, warning=True, ignores_placeholders=True),
    Check("unreached-gateway", addresses.check_route_gateways, ignores_placeholders=True),
    Check("node-mask", argument_conflicts.check_node_cidr_mask, ignores_placeholders=True),
    Check("pods-without-addresses", argument_conflicts.check_max_pods, warning=True, ignores_placeholders=True),
    Check("second-cni", cni.check_second_cni, scope="cluster"),
    Check("cilium-services", cni.check_service_proxy, scope="cluster"),
    Check("mirror-path", registries.check_missing_mirror_path, ignores_placeholders=True),
    Check("mirror-path-v2", registries.check_mirror_path_v2, warning=True, ignores_placeholders=True),
    Check("mirror-path-twice", registries.check_doubled_mirror_path, warning=True, ignores_placeholders=True),
    Check("unused-credential", registries.check_unused_credentials, warning=True),
    Check("own-argument", components.check_reserved_arguments, fatal=True),
    Check("argument", components.check_argument_syntax, fatal=True),
    Check("unknown-argument", arguments.check_known_arguments, ignores_placeholders=True, fatal=True),
    Check("unverified-argument", arguments.check_unverified_arguments, warning=True, ignores_placeholders=True),
    Check("argument-conflict", argument_conflicts.check_conflicting_arguments, ignores_placeholders=True, fatal=True),
    Check("listen-address", argument_conflicts.check_listen_addresses, ignores_placeholders=True, fatal=True),
    Check("overridden-argument", argument_conflicts.check_overridden_arguments, warning=True),
    Check("health-probe", arguments.check_health_probes, ignores_placeholders=True),
    Check("trustd-key-usage", control_plane_needs.check_trustd_key_usage),
    Check("etcd-image", arguments.check_etcd_image, ignores_placeholders=True, fatal=True),
    Check("runtime-value", runtime_values.check_fixed_sets, ignores_placeholders=True),
    Check("resource-quantity", runtime_values.check_resource_quantities, ignores_placeholders=True),
    Check("authorization", components.check_authorization_mode, ignores_placeholders=True),
    Check("etcd-members", components.check_etcd_arguments, ignores_placeholders=True),
    Check("kubelet-setting", components.check_kubelet_settings, ignores_placeholders=True, fatal=True),
    Check("registered-taint", components.check_registration_taints, ignores_placeholders=True),
    Check("file-outside-var", files.check_file_locations, ignores_placeholders=True, fatal=True),
    Check("unseen-file", files.check_file_access, ignores_placeholders=True, fatal=True),
    Check("authentication-twice", files.check_authentication_config, ignores_placeholders=True, fatal=True),
    Check("unwritten-file", files.check_missing_files, scope="node", ignores_placeholders=True, fatal=True),
    Check("file-syntax", file_syntax.check_file_syntax),
    Check("file-syntax-guess", file_syntax.check_other_file_syntax, warning=True, ignores_placeholders=True),
    Check("containerd-ignores", file_syntax.check_ignored_settings, warning=True),
    Check("audit-policy", first_match.check_audit_policy),
    Check("first-match", first_match.check_fatal_first_matches),
    Check("unreached", first_match.check_unreachable_rules, warning=True),
    Check("anonymous-access", first_match.check_anonymous_access, scope="cluster"),
    Check(talos_access.ADMIN, talos_access.check_admin_role),
    Check("talos-access-disabled", talos_access.check_not_disabled),
    Check("talos-access-namespaces", talos_access.check_shared_roles, warning=True),
    Check("talos-access-audit", talos_access.check_audit_stages),
    Check("talos-access-identity", talos_access.check_authenticator, warning=True),
    Check(manifests.READABLE_SECRET, manifests.check_exposed_secrets, scope="cluster"),
    Check("static-pod", components.check_static_pod_fields, ignores_placeholders=True),
    Check("static-pod-twice", components.check_static_pod_names),
    Check("missing-extension", boot_image.check_required_extensions),
    Check("extension-waits", boot_image.check_extension_configs, scope="node"),
    Check("longhorn-extensions", boot_image.check_longhorn_extensions, scope="node"),
    Check("empty-unsets-nothing", values.check_empty_values),
    Check("delete-misses", contract_format.check_ineffective_deletes, warning=True),
    Check(REMOVED_BY_IMPORT, check_removed_values, warning=True),
    Check("list-doubles", lists.check_list_duplicates),
    Check("free-list-doubles", lists.check_free_form_duplicates, fatal=True),
    Check("free-list-repeats", lists.check_ignored_duplicates, warning=True),
    Check("talos-warns", final.check_talos_warnings, warning=True, ignores_placeholders=True),
)

STACK_CHECKS: tuple[Check[Sequence[FinalConfig]], ...] = (
    Check("address-twice", addresses.check_duplicate_addresses),
    Check("disk-twice", disks.check_shared_disks, scope="node"),
    Check("ipvs-modules", kube_proxy.check_ipvs_modules),
    Check("kubeprism-readiness", control_plane_needs.check_kubeprism_readiness),
    Check(takeover.UNLIKE_PEERS, takeover.check_setup_of_peers, warning=True),
    Check(cni.PORTS, cni.check_cilium_ports, scope="cluster"),
    Check("cilium-version", cni.check_cilium_version, scope="cluster"),
    Check(cni.POD_NETWORK, cni.check_cilium_pod_network, warning=True),
    Check(cni.DNS, cni.check_cilium_dns, warning=True),
)
"""Checks that compare the final configs of all nodes."""

_CHECKS_THAT_CAN_WARN: tuple[Check[Any], ...] = (*WARNING_CHECKS, *FINAL_CHECKS, *STACK_CHECKS)
SCOPES: Mapping[str, str] = {check.id: check.scope for check in _CHECKS_THAT_CAN_WARN if check.scope}
"""The checks that reject only what is new, each with its ``scope``."""

_WARNING_IDS = {check.id for check in _CHECKS_THAT_CAN_WARN if check.scope or check.warning or check in WARNING_CHECKS}

CHECKS: Mapping[str, str] = {
    **{check.id: check.summary for check in (*PATCH_CHECKS, *WARNING_CHECKS)},
    _MERGE_FAILED: "Reject a patch that the Talos provider cannot merge into the machine config.",
    **{check.id: check.summary for check in FINAL_CHECKS},
    **{check.id: check.summary for check in STACK_CHECKS},
    **{check: docstring_summary(settings) for check, settings in UNAPPLIED_CHECKS.items()},
    talosctl.ID: docstring_summary(talosctl.check_with_talosctl),
    "size": "Reserved: no platform passes the config as user data, so only `message-size` applies.",
    **CHANGE_CHECKS,
    **PROJECT_CHECKS,
    NODE_FAULT: "Reject a config that does not fit the hardware, or that does not take effect on the node.",
}
"""The summary of every check, by id. These are the ids that a waiver can name."""


@dataclass(frozen=True)
class CheckResult:
    """The errors and warnings that remain after waivers are applied."""

    errors: tuple[Finding, ...]
    warnings: tuple[Finding, ...]


def patch_findings(
    topology: Topology, patches: Mapping[str, Sequence[Patch]], checks: Sequence[Check[NodePatches]] = PATCH_CHECKS
) -> Iterator[Finding]:
    """Run checks on the rendered patches of each node. ``patches`` is keyed by node name."""
    nodes = {node.name: node for node in topology.nodes}
    by_check: list[list[Finding]] = [[] for _ in checks]
    passed_by_kind: dict[object, set[Patch]] = {}
    for name, rendered in patches.items():  # one node at a time, so its parsed patches are built once and released
        node = nodes[name]
        passed = passed_by_kind.setdefault((node.machine_type, topology.talos_of(node)), set())
        every = NodePatches(topology, node, rendered)
        unseen = NodePatches(topology, node, [patch for patch in rendered if patch not in passed])
        failed: set[str] = set()
        for check, findings in zip(checks, by_check, strict=True):
            for finding in check.findings(unseen if check.per_patch else every):
                findings.append(finding)
                failed.add(finding.location.file)
        passed.update(patch for patch in unseen.patches if patch.file not in failed)
    return itertools.chain.from_iterable(by_check)


def final_findings(
    topology: Topology,
    patches: Mapping[str, Sequence[Patch]],
    patch_errors: Sequence[Finding] = (),
    sources: Sources | None = None,
) -> Iterator[Finding]:
    """Yield the findings in the final configs, except those that duplicate one of ``patch_errors``.

    If a node's patches have errors and no config can be generated from them, nothing more is reported for that node.
    If only some keys or values cannot be decoded, the rest of the config is still checked.
    """
    reported = [finding for finding in patch_errors if not is_waived(topology, finding)]
    invalid_nodes = {node for finding in reported for node in finding.location.nodes}
    undecodable_nodes = {
        node for finding in reported if finding.check in DECODING_CHECKS for node in finding.location.nodes
    }
    finals, nodes = [], {node.name: node for node in topology.nodes}
    for name, rendered in patches.items():
        final = build_shared_config(topology, nodes[name], rendered, lenient=name in undecodable_nodes)
        if isinstance(final, FinalConfig):
            finals.append(final)
        elif name not in invalid_nodes:
            yield finding_with_markers(replace(final, check=_MERGE_FAILED))
    findings = [
        boot_image.as_warning_if_untested(final, finding)
        for check in FINAL_CHECKS
        for final in finals
        for finding in check.findings(final)
        if not (check.ignores_placeholders and final.is_about_placeholder(finding))
    ]
    findings += [finding_with_markers(finding) for final in finals for finding in secrets.check_public_images(final)]
    findings += [finding for check in STACK_CHECKS for finding in check.findings(finals)]
    reported += [
        finding for finding in findings if finding.check in PREFERRED_CHECKS and not is_waived(topology, finding)
    ]
    rejections = (finding for finding in (*findings, *reported) if finding.check in (TALOS_REJECTS, MANAGED_FIELD))
    rejected_nodes = invalid_nodes.union(*(finding.location.nodes for finding in rejections))
    # Skip nodes that were already rejected: talosctl would report the same errors in other words.
    remaining = [final for final in finals if final.node.name not in rejected_nodes]
    findings += [
        finding_with_markers(replace(finding, check=talosctl.ID)) for finding in talosctl.check_with_talosctl(remaining)
    ]
    errors = [finding for finding in findings if finding.check not in _WARNING_IDS]
    unapplied, explained = check_stack_keys(finals, patch_errors, errors, sources) if sources else ([], {})
    unique = (finding for finding in findings if not any(is_duplicate(finding, other) for other in reported))
    yield from (*(explained.get(finding, finding) for finding in unique), *unapplied)


def _drop_unrendered_template_errors(findings: tuple[Finding, ...]) -> tuple[Finding, ...]:
    """Drop the follow-on findings that come from parsing an unrendered template as YAML."""
    unrendered = {finding.location.file for finding in findings if finding.check == _UNRENDERED}
    return tuple(
        finding for finding in findings if finding.check == _UNRENDERED or finding.location.file not in unrendered
    )


def _with_import_hint(topology: Topology, finding: Finding) -> Finding:
    """A stack that an earlier release imported has only ``secrets.importFrom`` to say so, which the user may remove."""
    if topology.is_taken_over or not has_import_name(topology.name, finding.location.file):
        return finding
    hint = "if `talos-stacks import` wrote this patch, set `imported: true` in the stack file"
    return replace(finding, hint=f"{hint}; otherwise {finding.hint}" if finding.hint else hint)


def check_all(
    topology: Topology, patches: Mapping[str, Sequence[Patch]], *, complete: bool = True, sources: Sources | None = None
) -> CheckResult:
    """Check the patches, the final configs and the waivers.

    Pass ``complete=False`` if some node has no rendered patches. Unused waivers are then not reported. Stack keys
    are verified only with ``sources``, the files that the patches were rendered from.
    """
    in_patches = list(patch_findings(topology, patches, (*PATCH_CHECKS, *WARNING_CHECKS)))
    in_patches += secrets.check_stack_file_secrets(topology, itertools.chain.from_iterable(patches.values()))
    patch_warnings = [finding for finding in in_patches if finding.check in _WARNING_IDS]
    findings = [finding for finding in in_patches if finding.check not in _WARNING_IDS]
    findings += (*final_findings(topology, patches, findings, sources), *patch_warnings)
    unwaived = _drop_unrendered_template_errors(
        merge_by_node(finding for finding in findings if not is_waived(topology, finding))
    )
    errors = (_with_import_hint(topology, finding) for finding in unwaived if finding.check not in _WARNING_IDS)
    warnings = tuple(finding for finding in unwaived if finding.check in _WARNING_IDS)
    # A waiver for Cilium may be meant for `doctor`, which reads the settings from the cluster.
    completed = CHECKS.keys() - {*CHANGE_CHECKS, NODE_FAULT, *PROJECT_CHECKS, *cni.COMPARISONS} if complete else ()
    warnings += tuple(check_narrow_waivers(topology, findings, completed=completed))
    return CheckResult((*check_waivers(topology, findings, CHECKS, completed=completed), *errors), warnings)


def check_secret_values(topology: Topology, patches: Mapping[str, Sequence[Patch]], message: str) -> list[Finding]:
    """Return the errors in the nodes' resolved patches. ``message`` replaces their text, which could hold a secret.

    The stack file has no secret, so its values are named only if no patch has an error. A marker in a secret's
    value is only text.
    """
    errors = [error for error in check_all(topology, patches, complete=False).errors if error.check != MARKER]
    causes = [error for error in errors if not error.location.is_in_stack_file] or errors
    all_patches = [patch for node_patches in patches.values() for patch in node_patches]
    redacted = (redact_finding(error, message, all_patches) for error in causes)
    return sorted(redacted, key=str)  # The checks follow the order of map keys, which would reveal a secret one.


def finding_key(finding: Finding) -> str:
    """Identify a finding about at most one node, whichever file causes it. The key reveals no value."""
    nodes = finding.location.nodes if SCOPES.get(finding.check) == "node" else ()
    is_in_stack_file = finding.check == secrets.IN_PLAINTEXT and finding.location.is_in_stack_file
    message = format_path(finding.location.path) if is_in_stack_file else finding.message
    return hashlib.sha256(" ".join((finding.check, *nodes, message)).encode()).hexdigest()[:16]


def split_findings(
    findings: Iterable[Finding], is_known: Callable[[Finding], bool]
) -> tuple[list[Finding], list[Finding]]:
    """Return the errors, which are the new findings that block, and the warnings. ``is_known`` gets one node's."""
    errors: list[Finding] = []
    warnings: list[Finding] = []
    for finding in findings:
        new = [part for part in by_node(finding) if finding.blocks_if_new and not is_known(part)]
        errors += merge_by_node(new)
        if not new:
            warnings.append(finding)
    return errors, warnings


def by_node(finding: Finding) -> list[Finding]:
    """Return a finding once for each of its nodes, or as it is if it has none."""
    location = finding.location
    return [replace(finding, location=replace(location, nodes=(name,))) for name in location.nodes] or [finding]
