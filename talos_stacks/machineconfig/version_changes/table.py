"""The changes of behavior that each Talos minor version brings to an upgraded node. Covers Talos 1.10 to 1.15.

The rows come from Talos's release notes (hack/release.toml) and source. A comment names the source of each, at the tag
of that version. The change rules and checks reject what would keep a component from starting, so that is not listed.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial

from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.version_changes import conditions
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.releases.versions import Contract

NO_SEARCH_DOMAINS = "{apiVersion: v1alpha1, kind: ResolverConfig, searchDomains: {domains: []}}"
TIME_SERVER_NTS = "time-server-nts"
INSECURE_MOUNT = "mount: {secure: false}"
# Before v1.14.5, Talos erases the selector and the size of a volume unless a later document repeats them.
_INSECURE_VOLUME = (
    '{% if "NAME" in facts.volumes %}{% set it = facts.volumes["NAME"] %}'
    '{apiVersion: v1alpha1, kind: UserVolumeConfig, name: "NAME", ' + INSECURE_MOUNT + ","
    " provisioning: {diskSelector: {match: {{ facts.disk_expression(it.disk) | flow }} },"
    " minSize: {{ it.volume.min_size }} } }{% endif %}"
)


@dataclass(frozen=True, kw_only=True)
class VersionChange:
    """A row of the table that the preview and the upgrade guide are made from."""

    id: str
    """The check id, with which a waiver accepts the change."""
    affects: str
    """The condition in words, for the guide."""
    applies: Callable[[FinalConfig], bool]
    """Whether the change affects a node whose config makes no choice. The config has placeholders for secrets."""
    effect: str
    breaks: bool = False
    """Whether an affected node is not upgraded until the user chooses. Any other change is a warning."""
    keeping_patches: tuple[str, ...] = ()
    """The patches with which an upgrade keeps the old behavior unasked. A node gets the first that Talos accepts.

    The old version must accept them too, because a node can fall back to it.
    """
    host_paths: tuple[str, ...] = ()
    """The change also affects the nodes of a cluster in which a pod mounts one of these folders, or a part of one."""
    needs_pod: bool = False
    """Whether it takes both ``applies`` and such a pod, instead of either."""
    needs_broken_cilium: bool = False
    """Whether the change affects only a cluster whose Cilium cannot start on the new kernel during the upgrade."""
    patch: str = ""
    """The patch that keeps the old behavior, on one line. It is valid under the old and the new contract."""
    advice: str = ""
    """What to do if no patch keeps the old behavior."""
    volumes: Callable[[FinalConfig], list[Document]] | None = None
    """The affected volumes. Each gets a finding with its name for NAME. The patch is for those of the stack file."""
    conflicts: tuple[tuple[tuple[str, ...], str], ...] = ()
    """The v1alpha1 fields that Talos rejects beside the patch, each with the words that precede it in the hint."""
    before_boot: Callable[[Configuration, Configuration], Configuration] | None = None
    """Adds the user's choice from the desired config (second) to the config that the node has before its upgrade."""


def _sysctls(check: str, effect: str, old_values: Mapping[str, int]) -> VersionChange:
    """Return the row for new defaults of sysctls. A value in the config always wins over Talos's default."""
    keys = tuple(old_values)
    values = ", ".join(f'{key}: "{value}"' for key, value in old_values.items())
    return VersionChange(
        id=check,
        affects="Nodes that do not set these sysctls",
        applies=partial(conditions.lacks_sysctl, keys=keys),
        effect=effect,
        patch=f"{{machine: {{sysctls: {{{values}}}}}}}",
        before_boot=partial(conditions.with_sysctls, keys=keys),
    )


_TALOS_1_12 = (
    # pkg/kernel/kspp/kspp.go
    _sysctls(
        "ptrace-scope",
        "debuggers and profilers need CAP_SYS_PTRACE even for their own child processes",
        {"kernel.yama.ptrace_scope": 1},
    ),
    _sysctls(
        "protected-files",
        "in a sticky directory such as /tmp, even root cannot open another user's file or FIFO with O_CREAT",
        {"fs.protected_regular": 0, "fs.protected_fifos": 0},
    ),
    _sysctls(
        "kernel-pointers",
        "kernel addresses, as in /proc/kallsyms, are hidden even from privileged profilers and eBPF tools",
        {"kernel.kptr_restrict": 1},
    ),
    # controllers/runtime/oom.go, and DefaultOOMCgroupRankingExpression in pkg/machinery/constants
    VersionChange(
        id="oom-handler",
        affects="Nodes without an OOMConfig",
        applies=conditions.has_default_oom_handler,
        effect="under memory pressure, Talos kills pods that have no memory limit, which can include those of the CNI",
        patch='{apiVersion: v1alpha1, kind: OOMConfig, triggerExpression: "false"}',
    ),
    # system/services/apid.go, which no longer reads the setting
    VersionChange(
        id="talos-api-rbac",
        affects="Nodes with an older contract whose config does not enable `machine.features.rbac`",
        applies=conditions.lacks_rbac,
        effect="the Talos API always enforces the roles in client certificates",
        advice="before the upgrade, give each client a talosconfig with the role that it needs",
    ),
    # EtcdImage in pkg/machinery/constants
    VersionChange(
        id="etcd-registry",
        affects="Control plane nodes with a mirror for gcr.io and Talos's etcd image",
        applies=conditions.mirrors_old_etcd_registry,
        effect="etcd is pulled from registry.k8s.io/etcd instead of gcr.io/etcd-development/etcd",
        advice="before the upgrade, make sure that the nodes can pull that image",
    ),
)

_TALOS_1_13 = (
    # controllers/block/internal/volumes/volumeconfig/user_volumes.go
    VersionChange(
        id="volume-nosuid",
        breaks=True,
        affects="User and existing volumes that do not set `mount.secure`, except directories",
        applies=lambda final: bool(conditions.filesystems_with_default_mount(final)),
        volumes=conditions.filesystems_with_default_mount,
        effect="volume NAME is mounted with nosuid and nodev, so setuid programs and device files on it stop working",
        patch=_INSECURE_VOLUME,
    ),
    # controllers/network/resolver_merge.go
    VersionChange(
        id="nameserver-families",
        breaks=True,
        affects="Nodes with nameservers, but with none in one of their IP families",
        applies=conditions.lacks_nameserver_of_a_family,
        effect="the nameservers of the other IP family, from DHCP, the platform or the defaults, are no longer used",
        advice="to keep them, add them to `network.nameservers`, in an update before the upgrade",
    ),
    # DefaultArgs in pkg/machinery/kernel/kernel.go
    VersionChange(
        id="proc-mem-writes",
        affects="Nodes whose image does not set or remove this kernel argument",
        applies=partial(conditions.lacks_kernel_argument, name="proc_mem.force_override"),
        effect="debuggers cannot write to read-only memory through /proc/PID/mem, as some do to set breakpoints",
        advice="to allow it, add `-proc_mem.force_override` to the image's `extraKernelArgs`, together with the"
        " upgrade",
    ),
    # hack/cri-plugin.part
    VersionChange(
        id="nvidia-cdi",
        affects="Nodes with NVIDIA's container toolkit",
        applies=conditions.has_nvidia_toolkit,
        effect="pods get NVIDIA GPUs through the Container Device Interface",
        advice="before the upgrade, read the section on NVIDIA in Talos's upgrade notes",
    ),
)

_TALOS_1_14 = (
    # controllers/network/operator/internal/dhcpparse/dhcp4.go, and resolver_merge.go
    VersionChange(
        id="dhcp-search-domains",
        breaks=True,
        affects="Nodes that use DHCP and set no search domains. Talos 1.14.0 cannot keep the old behavior.",
        applies=conditions.inherits_search_domains,
        effect="the search domains from DHCP are applied, and pods inherit them, which can break their DNS lookups",
        keeping_patches=(NO_SEARCH_DOMAINS,),
        patch=NO_SEARCH_DOMAINS,
        conflicts=(
            (conditions.NAMESERVERS, "set `network.nameservers` in the stack file instead of"),
            (conditions.NO_DEFAULT_DOMAIN, "remove"),
        ),
        before_boot=conditions.without_search_domains,
    ),
    # controllers/block/internal/volumes/volumeconfig/user_volumes.go
    VersionChange(
        id="volume-noexec",
        breaks=True,
        affects="User, existing and external volumes that do not set `mount.secure`, also those of the stack file",
        applies=lambda final: bool(conditions.volumes_with_default_mount(final)),
        volumes=conditions.volumes_with_default_mount,
        effect="volume NAME is mounted with noexec, which can keep pods from running programs in it (the setting"
        " that turns noexec off also turns nosuid and nodev off)",
        patch=_INSECURE_VOLUME,
        before_boot=conditions.with_executable_volumes,
    ),
    # controllers/network/timeserver_config.go
    VersionChange(
        id=TIME_SERVER_NTS,
        breaks=True,
        affects="Nodes that use Talos's default time server",
        applies=conditions.has_default_time_server,
        effect="unless DHCP or the platform names a time server, the default one needs NTS, and the boot waits for time"
        " sync where a network blocks NTS or intercepts NTP",
        keeping_patches=(
            f"{{machine: {{time: {{servers: [{conditions.DEFAULT_TIME_SERVER}]}}}}}}",
            f"{{apiVersion: v1alpha1, kind: TimeSyncConfig, ntp: {{servers: [{conditions.DEFAULT_TIME_SERVER}]}}}}",
        ),
        advice="to keep plain NTP, set `network.timeServers: [time.cloudflare.com]`, before or with the upgrade",
        before_boot=conditions.with_time_servers,
    ),
    # system/services/etcd.go
    VersionChange(
        id="etcd-metrics-port",
        affects="Control plane nodes whose etcd has no `listen-metrics-urls`",
        applies=conditions.has_default_etcd_metrics,
        effect="etcd serves /metrics and /health on port 2383 instead of 2379",
        advice="move the scrapers of etcd to that port after the upgrade, and let them through the firewall",
    ),
    VersionChange(
        id="etcd-http-firewall",
        breaks=True,
        affects="Control plane nodes whose firewall accepts by default, and restricts port 2379 but not 2383",
        applies=conditions.leaves_etcd_http_port_open,
        effect="etcd also listens on port 2383, which no firewall rule restricts",
        advice="add 2383 to the NetworkRuleConfig for port 2379, in an update before the upgrade",
    ),
    # controllers/k8s/control_plane_final.go, which also denies the argument, and system/services/etcd.go
    VersionChange(
        id="tls-minimum",
        affects="Control plane nodes",
        applies=conditions.is_control_plane,
        effect="the API server and etcd require TLS 1.3, and no setting restores TLS 1.2",
        advice="before the upgrade, update the clients and health checks that lack TLS 1.3",
    ),
    # pkg/machinery/constants, and system/services/kubelet.go
    VersionChange(
        id="flex-volume-folder",
        breaks=True,
        affects="Nodes whose config names the folder, or all nodes if a pod mounts it",
        applies=conditions.uses_flex_volume_folder,
        host_paths=(conditions.FLEX_VOLUME_FOLDER,),
        effect=f"{conditions.FLEX_VOLUME_FOLDER} no longer exists, so pods that mount it do not start",
        advice="remove that mount, in an update before the upgrade",
    ),
    # hack/cri-plugin.part
    VersionChange(
        id="containerd-nri",
        breaks=True,
        affects="Nodes that do not configure NRI, if a pod mounts its socket",
        applies=conditions.has_default_nri,
        host_paths=conditions.NRI_FOLDERS,
        needs_pod=True,
        effect="containerd enables NRI, with which a pod that mounts its socket can change other containers",
        patch="{apiVersion: v1alpha1, kind: CRICustomizationConfig, name: no-nri,"
        f" content: 'plugins.\"{conditions.NRI_PLUGIN}\".disable = true'}}",
    ),
    # controllers/runtime/kernel_param_defaults.go
    _sysctls(
        "icmp-redirects",
        "ICMP redirects are no longer sent, which matters only if other hosts use the node as a gateway",
        {"net.ipv4.conf.all.send_redirects": 1, "net.ipv4.conf.default.send_redirects": 1},
    ),
    # controllers/k8s/internal/k8stemplates/flannel.go
    VersionChange(
        id="flannel-nftables",
        affects="Control plane nodes of a cluster with Talos's Flannel",
        applies=conditions.deploys_flannel,
        effect="Flannel writes its forwarding and masquerading rules with nftables instead of iptables, on all nodes",
        advice="before the upgrade, update any rules or tools that rely on Flannel's iptables chains",
    ),
    # storage/multipath-tools/multipathd.yaml in siderolabs/extensions. Only the notes of Talos 1.15 mention it.
    VersionChange(
        id="multipath-config",
        breaks=True,
        affects="Nodes with the extension `multipath-tools`",
        applies=partial(conditions.has_extension, name="multipath-tools"),
        effect="the boot waits for /etc/multipath.conf from an EtcFileConfig, which the older Talos cannot store",
        advice="remove the extension for this upgrade, and add it again in the next update, with an EtcFileConfig"
        " named multipath.conf",
    ),
    # SecureBootArgs in pkg/machinery/kernel/kernel.go of v1.14.1
    VersionChange(
        id="kernel-lockdown",
        affects="Nodes with Secure Boot whose image does not set `lockdown`",
        applies=conditions.has_default_lockdown,
        effect="the kernel's lockdown mode is integrity instead of confidentiality, so eBPF can read kernel memory",
        advice="to keep the mode, add `lockdown=confidentiality` to the image's `extraKernelArgs`, together with the"
        " upgrade",
    ),
)

CILIUM_KERNEL = VersionChange(
    id="cilium-kernel",
    breaks=True,
    affects="Clusters whose deployed manifests have a Cilium before 1.20.2, 1.19.8 or 1.18.14",
    applies=lambda _: True,
    needs_broken_cilium=True,
    effect="the agent of an older Cilium cannot start on Linux 7.3, so the node's pods get no network",
    advice="make two updates, because manifests are applied after the nodes: upgrade Cilium with the old Talos version"
    " first, and then upgrade Talos",
)
_TALOS_1_15 = (
    # pkg/machinery/constants/constants.go, and the sources of cilium_version.py
    CILIUM_KERNEL,
    # hack/cri-containerd.toml
    VersionChange(
        id="containerd-config-version",
        affects="Nodes whose containerd config has `[metrics]`, `[grpc]`, `[ttrpc]`, or a socket in `[debug]`",
        applies=conditions.has_moved_containerd_setting,
        effect="containerd reads its config as version 4, which ignores the settings of its servers at the top level",
        advice="move them to the plugin sections that `talos-stacks check` names, together with the upgrade",
    ),
    # controllers/k8s/kubelet_spec.go
    VersionChange(
        id="image-gc-thresholds",
        affects="Nodes whose kubelet config sets neither threshold for the garbage collection of images",
        applies=conditions.has_default_image_collection,
        effect="the kubelet deletes unused images when /var is 75% full instead of 85%",
        advice="to keep more images, set `imageGCHighThresholdPercent: 85` and `imageGCLowThresholdPercent: 80` in the"
        " kubelet's config",
    ),
    VersionChange(
        id="reserved-memory",
        affects="Nodes whose kubelet config has `systemReserved` without `memory`",
        applies=conditions.reserves_no_memory,
        effect="the kubelet reserves 512 MiB of memory on a control plane node and 384 MiB on a worker, so fewer pods"
        " fit",
        advice="to choose the amount, add `memory` to `systemReserved`",
    ),
    # hack/release.toml, as are the next two
    VersionChange(
        id="bgp-route-metric",
        affects="Nodes with a BGPInstanceConfig",
        applies=partial(conditions.has_document, kind="BGPInstanceConfig"),
        effect="learned routes get the metric 20, so an IPv4 route without a metric wins over them, and they win over"
        " an IPv6 route with the default metric",
        advice="before the upgrade, check the metrics of other routes to the same destinations",
    ),
    VersionChange(
        id="container-user",
        affects="Nodes with a ContainerConfig without `runAs`",
        applies=conditions.has_container_with_image_user,
        effect="a container whose image names its user instead of a number does not start, where it ran as root",
        advice="for such an image, set `runAs` in the ContainerConfig",
    ),
    VersionChange(
        id="selinux-kubernetes-folder",
        breaks=True,
        affects="Nodes that enforce SELinux, if a pod mounts /etc/kubernetes",
        applies=conditions.enforces_selinux,
        host_paths=("/etc/kubernetes",),
        needs_pod=True,
        effect="SELinux keeps even privileged pods from reading /etc/kubernetes",
        advice="remove that mount, in an update before the upgrade",
    ),
    # The release notes of siderolabs/extensions v1.15.0
    VersionChange(
        id="nvidia-open-driver",
        breaks=True,
        affects="Nodes with the extension `nonfree-kmod-nvidia-lts`",
        applies=partial(conditions.has_extension, name="nonfree-kmod-nvidia-lts"),
        effect="the Image Factory installs NVIDIA's open LTS driver in place of the proprietary one, and that driver"
        " supports no GPU older than Turing",
        advice="check the node's GPU before the upgrade, and keep a node with an older one on Talos 1.14",
    ),
)

VERSION_CHANGES: Mapping[Contract, tuple[VersionChange, ...]] = {
    Contract(1, 11): (),
    Contract(1, 12): _TALOS_1_12,
    Contract(1, 13): _TALOS_1_13,
    Contract(1, 14): _TALOS_1_14,
    Contract(1, 15): _TALOS_1_15,
    Contract(1, 16): (),  # untested, so its changes are not known
}
"""The changes of each minor version that a supported one can be upgraded to."""


def _summary(talos: Contract, row: VersionChange) -> str:
    if row.keeping_patches:
        return f"Keep the old behavior in an upgrade to Talos {talos}, where otherwise {row.effect}."
    return f"{'Reject' if row.breaks else 'Warn before'} an upgrade to Talos {talos}: {row.effect}."


SUMMARIES = {row.id: _summary(talos, row) for talos, rows in VERSION_CHANGES.items() for row in rows}


def changes_between(old: Contract, new: Contract) -> list[tuple[Contract, VersionChange]]:
    """Return the rows of an upgrade, each with its minor version. A downgrade or a patch release has none."""
    return [(talos, row) for talos, rows in VERSION_CHANGES.items() if old < talos <= new for row in rows]
