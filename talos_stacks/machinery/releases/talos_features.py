"""Named differences between Talos versions. Other modules ask these predicates, and never compare with a version.

Covers Talos 1.10 to 1.15. A predicate takes a contract, a version or a release. The simulator has its own table.
"""

from dataclasses import dataclass

from talos_stacks.machinery.releases.versions import Contract, Release, Version


@dataclass(frozen=True)
class Since:
    """A predicate that holds from Talos 1.``minor``.``patch`` on."""

    minor: int
    patch: int = 0
    backport: tuple[int, int] | None = None
    """The minor and patch number from which an older minor version has the feature too."""

    def __call__(self, talos: Contract | Version | Release) -> bool:
        """Return whether a version has the feature. A contract stands for its newest patch release."""
        if isinstance(talos, Contract):
            return talos >= self.contract or (self.backport is not None and talos == Contract(1, self.backport[0]))
        release = (talos.major, talos.minor, talos.patch) if isinstance(talos, Version) else talos
        if self.backport and release[:2] == (1, self.backport[0]):
            return release[2] >= self.backport[1]
        return release >= (1, self.minor, self.patch)

    @property
    def contract(self) -> Contract:
        """The first minor version with the feature."""
        return Contract(1, self.minor)

    @property
    def release(self) -> Version:
        """The first release with the feature."""
        return Version(1, self.minor, self.patch)


# The format of a generated config. These take the cluster's contract.
uses_rsa_service_account_key = Since(7)
can_generate = Since(8)
"""The port of Talos's library can generate configs for the contract."""
uses_hostname_document = Since(12)
"""The config has several documents, and the hostname is in its own."""
uses_uki_cmdline = Since(12)
"""``grubUseUKICmdline`` exists and is generated, and excludes ``extraKernelArgs``."""
omits_empty_network = Since(13)
uses_documents = Since(14)
"""Most settings are documents rather than fields of ``machine`` or ``cluster``. From this release on, they can be."""
has_resource_documents = Since(15)
"""A DiskSMARTConfig and a WorkloadResourceConfig are generated, with `readinessCheck` and `trustdCheckExtKeyUsage`."""
uses_etcd_documents = Since(15)
"""``cluster.etcd`` is an EtcdCAConfig and an EtcdMemberConfig. From this release on, it can be."""
uses_p384_keys = Since(15)
"""Generated ECDSA keys are on the curve P-384 rather than P-256."""

# What a node does.
adds_endpoint_san = Since(12)
"""Talos adds the endpoint's host to the API server certificate."""
always_uses_rbac = Since(12)
ignores_pod_security_policy = Since(12)
has_resolver_document = Since(12)
has_vip_documents = Since(12)
"""An interface can have more than one VIP."""
grows_volumes_live = Since(15)
"""An unencrypted volume follows its growing disk without a reboot. Source: GrowLive in controllers/block."""
has_ipvs_modules = Since(15)
"""IPVS is not built into the kernel, and Talos does not load its modules."""
has_lifecycle_service = Since(13)
has_manifest_inventory = Since(13)
"""Talos records which Kubernetes objects it created."""
applies_dhcp_search_domains = Since(14)
encrypts_in_steps = Since(14)
"""An API server can read Secrets with a key before it writes with it."""
enrolls_secure_boot_keys = Since(14)
"""A disk image enrolls its Secure Boot keys in empty firmware."""
keeps_empty_search_domains = Since(14, 1)
"""An empty list in a ResolverConfig clears the search domains. Source: github.com/siderolabs/talos/issues/14263."""
keeps_installer_failure = Since(14, 8)
"""An installer that has started and failed runs again only after a reboot. Source: unattended_install.go."""
lacks_kubelet_plugin_folder = Since(14)
lacks_official_installer = Since(14)
"""The installer is published only through the Image Factory."""
manages_etcd_feature_gates = Since(14)
"""Talos sets feature gates instead of etcd's experimental flags, and manages further flags such as the TLS version."""
marks_trustd_certificates = Since(15)
"""trustd's certificate has the extended key usage that ``trustdCheckExtKeyUsage`` makes a worker require."""
never_reboots_to_apply = Since(14)
publishes_accepted_cas = Since(15)
"""kube-root-ca.crt has all accepted Kubernetes CAs, and not only the issuing one."""
reads_newer_toml = Since(14)
"""The TOML parser for containerd's config may accept TOML 1.1."""
recreates_moved_vlans = Since(15)
"""A VLAN follows a change of its parent at once. Source: controllers/network/link_spec.go."""
redacts_manifest_urls = Since(15)
"""A manifest's name and log lines lack the user and the query values of its URL. Source: redactable/url.go."""
registers_worker_taints = Since(14)
"""A worker registers with the taints in its config."""
rejects_used_install_disk = Since(14, 8)
"""The installer does not overwrite a disk that is in use. Source: cmd/installer/pkg/install/install.go."""
reports_etcd_membership = Since(15)
"""A node reports whether it is a member of etcd."""
restarts_containerd_for_credentials = Since(14)
"""Source: controllers/cri/service.go."""
restarts_etcd_to_apply = Since(15)
"""A change of etcd's settings restarts etcd at once, rather than at the next reboot."""
sets_node_cidr_masks = Since(14)
"""kube-controller-manager gets the node CIDR mask size of each IP family, whatever the contract."""
uses_containerd_config_4 = Since(15)
uses_etc_overlay = Since(14)
"""/etc has no empty files to mount on, and /etc/cni and /etc/kubernetes are in memory. Source: Dockerfile."""
uses_linux_7 = Since(15)
"""Source: DefaultKernelVersion in pkg/machinery/constants."""
waits_for_extension_files = Since(14)
"""The services of some extensions wait for a file from an EtcFileConfig."""
waits_for_tpm_lock = Since(14, 9)
"""containerd and the kubelet start only when every volume with a TPM key is ready. Source: pcr_status.go."""

# How a release decodes and merges YAML.
accepts_bare_zero_duration = Since(13)
accepts_argument_lists = Since(13, 6)
"""A value in ``extraArgs`` can be a list."""
keeps_omitted_values = Since(14, 5)
"""A patch that omits a CEL expression or a byte size leaves it alone. Source: config/merge/merge.go."""
merges_addresses = Since(14)
merges_sequentially = Since(14)
"""A patch's documents are merged one at a time, and deleting an absent document is a no-op."""
uses_json_v2 = Since(15)
"""Talos is built with Go 1.27, whose encoding/json accepts maps with other keys than strings."""
rejects_merge_keys = Since(14)
"""``<<`` does not merge into a map of strings."""
rejects_null_items = Since(14)
"""Lists and maps of structs cannot contain null."""
resets_omitted_booleans = Since(15)
"""A patch resets a plain boolean that it omits. Older releases do too, but their deployed configs must not change."""
replaces_sizes = Since(15)
"""A percentage in a patch replaces a ``maxSize`` in bytes. Source: config/types/meta/size.go."""

# How a release validates a config.
checks_kubernetes_version = Since(12)
checks_host_dns_forwarding = Since(13)
has_alias_patterns = Since(13)
has_verifier_and_meta_roles = Since(13)
has_vrf_master_field = Since(13)
allows_only_auto_off = Since(13, 3, backport=(12, 9))
"""A HostnameConfig may have only ``auto: off``. Other releases treat it as empty."""
warns_about_image_patterns = Since(13, 4)
checks_only_pem_encoding = Since(14)
"""Talos does not parse a registry's client certificate and key."""
checks_resolvers = Since(14)
has_firmware_version_field = Since(14)
has_movable_volumes = Since(14)
has_veth_field = Since(14)
warns_about_pattern_registries = Since(14, backport=(13, 10))
has_preshared_key_flag = Since(14, 2, backport=(13, 11))
warns_about_blank_characters = Since(14, 2, backport=(13, 11))
"""A hostname or a search domain with a space or a control character is ignored."""
checks_ptp_devices = Since(14, 3, backport=(13, 11))
allows_storage_etc_files = Since(14, 8)
"""Only three files in /etc/iscsi and /etc/nvme are reserved, and the name of an EtcFileConfig must be a clean path."""
accepts_one_letter_images = Since(15)
checks_authorizer_connection = Since(15)
"""An authorizer's name is a DNS subdomain name, and a webhook needs a kubeconfig or ``connectionInfo``."""
checks_bgp_hold_time = Since(15)
checks_extension_paths = Since(15)
"""An ExtensionServiceConfig needs a valid service name, and clean mount paths that do not contain each other."""
has_authentication_webhook_document = Since(15)
has_bond_primary = Since(15)
has_container_lifecycle = Since(15)
"""A ContainerConfig has ``lifecycle``, and the volumes that it mounts must be declared."""
has_content_library_roles = Since(15)
has_device_mapper_fields = Since(15)
has_seccomp_documents = Since(15)
has_system_disk_in_volume_selectors = Since(15)
has_tmpfs_volumes = Since(15)
has_virtual_link_fields = Since(15)
"""A selector can read a link's MACVLAN and VXLAN settings."""
has_workload_cgroups = Since(15)
"""Talos limits the cgroups of its containers and virtual machines, so the kubelet must leave them alone."""
warns_about_routes = Since(15)

LAST_V1ALPHA1_CONTRACT = Contract(1, uses_documents.minor - 1)
"""The newest contract whose settings are fields of ``machine`` and ``cluster``."""
FAST_SECRETS_CONTRACT = Contract(1, uses_rsa_service_account_key.minor - 1)
"""The newest contract whose service account key is not RSA, which takes seconds to generate."""
SAFE_LEARNERS = Version(1, 10, 9)
"""The first Talos 1.10 release whose etcd never loses a learner's promotion."""


def can_lose_learner_promotion(talos: Version) -> bool:
    """Return whether a supported release has an etcd that can lose a learner's promotion."""
    return talos.contract == SAFE_LEARNERS.contract and talos < SAFE_LEARNERS


def allows_aliased_text(release: Release) -> bool:
    """Return whether a release accepts an alias for a value decoded from text, such as an address or expression."""
    return release[:2] != (1, 13)


def rejects_unquoted_dates(release: Release) -> bool:
    """Return whether a release rejects a date such as 2024-01-01 where it expects a string."""
    return release[:2] == (1, 14)
