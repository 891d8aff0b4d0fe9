"""What is refused before anything happens. A new check is a function, and a line with its id in PATCH_CHECKS."""

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Generic, TypeVar

from talos_stacks.findings import Finding, said_once
from talos_stacks.machineconfig.checks import (
    addresses,
    collisions,
    components,
    disks,
    encryption,
    extensions,
    files,
    final,
    firewall,
    interfaces,
    links,
    lists,
    machine,
    manifests,
    mounts,
    network,
    pods,
    policies,
    registries,
    secrets,
    static_pods,
    structure,
    takeover,
    talosctl,
    values,
    yaml_text,
)
from talos_stacks.machineconfig.checks import contract_format as forms
from talos_stacks.machineconfig.checks import ignored_empty_values as unset
from talos_stacks.machineconfig.checks import managed_fields as owned
from talos_stacks.machineconfig.checks import primary_link as own_link
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.checks.deduplicate import OWNED, REFUSED, SAYS_MORE, UNREAD, is_the_same
from talos_stacks.machineconfig.checks.node_patches import Subject
from talos_stacks.machineconfig.checks.waivers import waived, waiver_faults
from talos_stacks.machineconfig.model import Patch
from talos_stacks.machineconfig.placeholder import shown_finding
from talos_stacks.topology import Topology

S = TypeVar("S")


@dataclass(frozen=True)
class Check(Generic[S]):
    """One check: the id that its findings end with and that waivers name, and what finds them."""

    id: str
    find: Callable[[S], Iterator[Finding]]
    warning: bool = False
    """Whether what it finds is a warning instead of a fault."""
    of_values: bool = False
    """Whether it finds nothing where a placeholder stands for the value: of that nobody knows yet."""

    @property
    def says(self) -> str:
        """What must be so, in a sentence or two."""
        return " ".join((self.find.__doc__ or "").split())

    def findings(self, subject: S) -> Iterator[Finding]:
        """What is wrong with a node, with the id."""
        return (shown_finding(replace(finding, check=self.id)) for finding in self.find(subject))


_UNRENDERED = "template-in-plain-file"
PATCH_CHECKS: tuple[Check[Subject], ...] = (
    Check(_UNRENDERED, yaml_text.is_a_template_by_its_name),
    Check("yaml", yaml_text.is_yaml),
    Check("key-twice", yaml_text.sets_each_key_once),
    Check("mapping", yaml_text.is_a_mapping),
    Check("json-patch", yaml_text.is_no_json_patch),
    Check("kind-and-version", yaml_text.has_kind_and_version),
    Check("unknown-kind", structure.has_documents_that_talos_knows),
    Check("unknown-key", structure.has_keys_that_talos_knows),
    Check("patch-word", structure.deletes_or_merges),
    Check("wrong-type", structure.has_values_of_the_right_type),
    Check("read-differently", values.means_what_is_written),
    Check("null-deletes-nothing", values.deletes_by_patch_and_not_by_null),
    Check("document-twice", collisions.is_described_once_in_a_level),
    Check("document-rivals", collisions.has_no_rival),
    Check("document-and-field", collisions.is_not_said_in_machine_too),
    Check("form-of-contract", forms.has_the_form_of_the_contract),
    Check("volume-name", collisions.has_a_possible_volume_name),
    Check("interface-twice", interfaces.describes_each_interface_once),
    Check("vlan-twice", interfaces.describes_each_vlan_once),
    Check("interface-name", interfaces.names_interfaces_as_the_kernel_does),
    Check("interface-named-and-selected", interfaces.names_or_selects_an_interface),
    Check("interface-in-two-forms", interfaces.does_not_mix_documents_and_fields),
    Check("address", network.has_the_addresses_of_the_topology),
    Check("dhcp-beside-address", network.leaves_dhcp_off_where_the_address_is_given),
    Check("vip", network.has_the_vip_on_control_planes_only),
    Check("vip-twice", network.gives_the_vip_once),
    Check("own-link", own_link.leaves_the_link_as_the_stack_file_has_it),
    Check("host-name", machine.has_the_host_name_in_its_place),
    Check("host-name-auto", machine.has_a_fixed_host_name_or_an_automatic_one),
    Check("installer", machine.installs_the_image_of_the_topology),
    Check("machine-secrets", secrets.leaves_machine_secrets_to_the_stack),
    Check("kernel-arguments", machine.leaves_kernel_arguments_to_the_schematic),
    Check("worker-label", machine.sets_no_forbidden_label_on_a_worker),
    Check("kubelet-label", machine.lets_kubelet_start_with_labels_of_its_own),
    Check("worker-taint", machine.sets_no_taint_on_a_worker),
    Check("worker-etcd", machine.has_no_etcd_on_a_worker),
    Check("control-plane-only", machine.keeps_control_plane_settings_off_workers),
    Check("manifest", manifests.has_manifests_of_objects),
)
"""Of rendered patches, in the order in which their findings are said."""

WARNING_CHECKS: tuple[Check[Subject], ...] = (Check("secret-in-clear", secrets.asks_for_its_secrets),)
"""Of rendered patches: what is allowed and worth a second look."""

FINAL_CHECKS: tuple[Check[Final], ...] = (
    Check(REFUSED, final.is_what_talos_takes, of_values=True),
    Check(OWNED, owned.has_what_the_topology_says, of_values=True),
    Check("api-certificate", final.names_every_address_of_the_api),
    Check("api-port", final.listens_where_clients_look),
    Check("machine-certificate", final.names_every_address_of_the_node),
    Check("certificate-name", final.names_what_can_be_in_a_certificate, warning=True, of_values=True),
    Check("kubelet-subnets", final.lets_kubelet_choose_the_nodes_address),
    Check("etcd-subnets", final.lets_etcd_choose_the_nodes_address),
    Check("size", final.is_as_small_as_the_platform_wants),
    Check("message-size", final.fits_into_a_message),
    Check("tpm-key", encryption.seals_keys_with_a_tpm_that_is_there),
    Check("kubeadm-encryption", encryption.writes_what_kubeadm_reads, warning=True),
    Check("kubeadm-etcd", takeover.joins_the_etcd_of_kubeadm),
    Check("kubeadm-snapshot", takeover.keeps_etcd_before_the_move),
    Check("whole-disk", disks.takes_disks_that_are_free, of_values=True),
    Check("whole-disk-guess", disks.names_the_disk_it_takes, warning=True),
    Check("too-large", disks.asks_for_no_more_than_the_system_disk_has, of_values=True),
    Check("no-room", disks.leaves_room_on_the_system_disk, warning=True),
    Check("mount", mounts.mounts_volumes_and_hides_none, warning=True, of_values=True),
    Check("firewall-locks-out", firewall.lets_in_who_must),
    Check("firewall-drops-answers", firewall.lets_answers_in),
    Check("vlan-mtu", links.carries_its_vlans, of_values=True),
    Check("default-route-twice", links.has_default_routes_apart, of_values=True),
    Check("link-name", links.has_names_that_the_kernel_takes),
    Check("address-of-pods", addresses.leaves_pods_their_networks, of_values=True),
    Check("address-of-services", addresses.leaves_services_their_networks, warning=True, of_values=True),
    Check("server-of-pods", addresses.asks_servers_outside_of_the_cluster, of_values=True),
    Check("endpoint-elsewhere", addresses.leads_the_endpoints_name_to_the_endpoint, warning=True, of_values=True),
    Check("unreached-gateway", addresses.reaches_its_routers, of_values=True),
    Check("node-mask", pods.cuts_pod_networks_into_pieces, of_values=True),
    Check("pods-without-addresses", pods.has_an_address_for_each_pod, warning=True, of_values=True),
    Check("mirror-path", registries.has_paths_where_nothing_is_added, of_values=True),
    Check("mirror-path-twice", registries.adds_no_path_to_a_path, warning=True, of_values=True),
    Check("unused-credential", registries.sends_its_credentials_somewhere, warning=True),
    Check("own-argument", components.leaves_talos_its_arguments),
    Check("argument", components.has_arguments_that_start_it),
    Check("authorization", components.asks_who_may_do_what, of_values=True),
    Check("etcd-members", components.keeps_the_members_of_etcd, of_values=True),
    Check("kubelet-setting", components.lets_kubelet_read_its_settings, of_values=True),
    Check("registered-taint", components.registers_with_taints_that_there_are, of_values=True),
    Check("file-outside-var", files.makes_new_files_below_var, of_values=True),
    Check("unseen-file", files.shows_components_their_files, of_values=True),
    Check("authentication-twice", files.says_once_who_may_log_in, of_values=True),
    Check("unwritten-file", files.writes_the_files_of_components, warning=True, of_values=True),
    Check("unreached", policies.reaches_what_it_says, warning=True),
    Check("anonymous-access", policies.says_who_needs_no_name, warning=True),
    Check("static-pod", static_pods.has_what_kubelet_asks_of_static_pods, of_values=True),
    Check("static-pod-twice", static_pods.names_each_static_pod_once),
    Check("missing-extension", extensions.has_the_extensions_that_it_needs),
    Check("extension-waits", extensions.configures_the_services_that_wait, warning=True),
    Check("empty-unsets-nothing", unset.changes_what_it_overrides),
    Check("delete-misses", forms.deletes_nothing_that_documents_keep, warning=True),
    Check("list-doubles", lists.says_each_entry_once),
    Check("free-list-doubles", lists.says_each_free_entry_once),
    Check("free-list-repeats", lists.repeats_nothing_that_is_passed_over, warning=True),
    Check("talos-warns", final.is_what_talos_takes_without_a_warning, warning=True, of_values=True),
)
"""Of final configurations."""

STACK_CHECKS: tuple[Check[Sequence[Final]], ...] = (Check("address-twice", addresses.have_addresses_of_their_own),)
"""Of the final configurations of all nodes together."""

_WARNINGS = frozenset((*(check.id for check in WARNING_CHECKS), *(check.id for check in FINAL_CHECKS if check.warning)))

_NOT_MADE = "cannot-be-merged"
CHECKS: Mapping[str, str] = {
    **{check.id: check.says for check in (*PATCH_CHECKS, *WARNING_CHECKS)},
    _NOT_MADE: "The provider can merge every patch into the configuration.",
    **{check.id: check.says for check in FINAL_CHECKS},
    **{check.id: check.says for check in STACK_CHECKS},
    talosctl.ID: " ".join((talosctl.is_what_talosctl_takes.__doc__ or "").split()),
}
"""What can be waived: the id of every check, and what must be so."""


@dataclass(frozen=True)
class Checked:
    """Everything that is wrong and all that is warned of, but for what is waived."""

    found: tuple[Finding, ...]
    warnings: tuple[Finding, ...]


def patch_findings(
    topology: Topology, patches: Mapping[str, Sequence[Patch]], checks: Sequence[Check[Subject]] = PATCH_CHECKS
) -> Iterator[Finding]:
    """What checks say of the rendered patches of some nodes, by name, each node for itself."""
    nodes = {node.name: node for node in topology.nodes}
    found: list[list[Finding]] = [[] for _ in checks]
    for name, rendered in patches.items():  # node by node, so that what is read of a node is read once and let go
        subject = Subject(topology, nodes[name], rendered)
        for check, findings in zip(checks, found, strict=True):
            findings.extend(check.findings(subject))
    return itertools.chain.from_iterable(found)


def final_findings(
    topology: Topology, patches: Mapping[str, Sequence[Patch]], said: Iterable[Finding] = ()
) -> Iterator[Finding]:
    """Everything that is wrong with the final configurations, but for what was said of the same line of a patch.

    A node whose patches were found faulty may have no configuration, and then nothing more is said of it. Where only
    some keys or values cannot be read, all the rest is checked.
    """
    before = [finding for finding in said if not waived(topology, finding)]
    faulty = {node for finding in before for node in finding.place.nodes}
    unread = {node for finding in before if finding.check in UNREAD for node in finding.place.nodes}
    finals, nodes = [], {node.name: node for node in topology.nodes}
    for name, rendered in patches.items():
        final = made(topology, nodes[name], rendered, lenient=name in unread)
        if isinstance(final, Final):
            finals.append(final)
        elif name not in faulty:
            yield shown_finding(replace(final, check=_NOT_MADE))
    told = [
        finding
        for check in FINAL_CHECKS
        for final in finals
        for finding in check.findings(final)
        if not (check.of_values and final.is_about_a_placeholder(finding))
    ]
    told += [finding for check in STACK_CHECKS for finding in check.findings(finals)]
    before += [finding for finding in told if finding.check in SAYS_MORE and not waived(topology, finding)]
    by_talos = (finding for finding in (*told, *before) if finding.check in (REFUSED, OWNED))
    refused = faulty.union(*(finding.place.nodes for finding in by_talos))
    # Talos's own validator would say in its words what was said already.
    rest = [final for final in finals if final.node.name not in refused]
    told += [shown_finding(replace(finding, check=talosctl.ID)) for finding in talosctl.is_what_talosctl_takes(rest)]
    yield from (finding for finding in told if not any(is_the_same(finding, other) for other in before))


def _but_of_unrendered(found: tuple[Finding, ...]) -> tuple[Finding, ...]:
    """The findings without what follows from reading a template as it is."""
    unrendered = {finding.place.file for finding in found if finding.check == _UNRENDERED}
    return tuple(each for each in found if each.check == _UNRENDERED or each.place.file not in unrendered)


def check_all(topology: Topology, patches: Mapping[str, Sequence[Patch]], *, complete: bool = True) -> Checked:
    """Check patches and final configurations, and the waivers.

    Not `complete` are the patches where some node has none; then no waiver is said to be needless.
    """
    of_patches = list(patch_findings(topology, patches, (*PATCH_CHECKS, *WARNING_CHECKS)))
    doubted = [finding for finding in of_patches if finding.check in _WARNINGS]
    found = [finding for finding in of_patches if finding.check not in _WARNINGS]
    found += (*final_findings(topology, patches, found), *doubted)
    kept = _but_of_unrendered(said_once(finding for finding in found if not waived(topology, finding)))
    wrong = (finding for finding in kept if finding.check not in _WARNINGS)
    warnings = tuple(finding for finding in kept if finding.check in _WARNINGS)
    sure = CHECKS.keys() if complete else ()
    return Checked((*waiver_faults(topology, found, CHECKS, sure=sure), *wrong), warnings)
