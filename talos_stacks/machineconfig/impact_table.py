"""The impact of a change of each setting on a running node. Covers Talos 1.10 to 1.15.

A setting is listed once, by its identity (``ConfigPath.setting``), so a document has the impact of the field that it
replaces. A setting that is not listed has an unknown impact, and a test fails if Talos's schema has one.
The table has the impact of setting a key. ``impact`` knows where changing or removing the key has another one.
"""

from collections.abc import Mapping
from enum import Enum

from talos_stacks.core.trees import is_within
from talos_stacks.findings import Path
from talos_stacks.machinery.releases.talos_features import (
    never_reboots_to_apply,
    registers_worker_taints,
    restarts_etcd_to_apply,
)
from talos_stacks.machinery.releases.versions import Contract
lazy from talos_stacks.machinery.fields import MAPPINGS_BY_KIND
lazy from talos_stacks.machinery.structure import DOCUMENTS


class Impact(Enum):
    """The effect of a change on a node, from least to most disruptive. The values are shown in messages."""

    NOTHING = "no effect on the running node"
    MANIFESTS = "applied to Kubernetes after the control plane nodes"
    LIVE = "takes effect immediately"
    SERVICE = "a service restarts"
    ETCD_RESTART = "etcd restarts"
    UNKNOWN = "its effect is unknown"
    STAGED = "takes effect when you reboot the node"
    REBOOT = "needs a reboot"
    UPGRADE = "triggers a Talos upgrade"
    REINSTALL = "applies only to a new installation or volume"
    IDENTITY = "changes the identity of the node or the cluster"
    REJECTED = "Talos rejects it, because rollout.applyMode is no_reboot"

    @property
    def may_restart(self) -> bool:
        """Whether a service or a static pod, such as the API server, may restart while the node stays up."""
        return self in (Impact.SERVICE, Impact.ETCD_RESTART, Impact.IDENTITY, Impact.UNKNOWN)


ETCD_SETTINGS = (("cluster", "etcd"), ("EtcdCAConfig",), ("EtcdMemberConfig",))
"""The settings that etcd reads only at its start."""
_Table = Mapping[Path, Impact]


def _fields(texts: Mapping[Impact, str]) -> _Table:
    return {tuple(field.split(".")): impact for impact, text in texts.items() for field in text.split()}


def _documents(texts: Mapping[Impact, str]) -> _Table:
    """Read kinds, each followed by keys: ``Kind: key key``."""
    table: dict[Path, Impact] = {}
    for impact, text in texts.items():
        kind = ""
        for word in text.split():
            if word.endswith(":"):
                kind = word.removesuffix(":")
            else:
                table[(kind, *word.split("."))] = impact
    return table


_ACCEPTED_LIVE = _fields(
    {
        Impact.NOTHING: "machine.install",
        Impact.MANIFESTS: """
            cluster.inlineManifests cluster.extraManifests cluster.extraManifestHeaders cluster.proxy cluster.coreDNS
            cluster.network.cni cluster.externalCloudProvider.manifests
        """,
        Impact.LIVE: """
            debug cluster.discovery cluster.adminKubeconfig machine.acceptedCAs machine.certSANs machine.network
            machine.sysfs machine.sysctls machine.logging machine.kernel machine.registries machine.pods
            machine.seccompProfiles machine.nodeAnnotations machine.nodeLabels machine.nodeTaints
            machine.features.kubernetesTalosAPIAccess machine.features.hostDNS machine.features.imageCache
            machine.features.nodeAddressSortAlgorithm
        """,
        # A new token or time status renews the kubeconfigs of all static pods (controllers/secrets/kubernetes.go).
        Impact.SERVICE: """
            cluster.token machine.time cluster.allowSchedulingOnControlPlanes cluster.allowSchedulingOnMasters
            cluster.apiServer cluster.controllerManager cluster.scheduler cluster.controlPlane cluster.acceptedCAs
            cluster.externalCloudProvider.enabled machine.kubelet machine.controlPlane machine.features.kubePrism
        """,
        Impact.REBOOT: "cluster.etcd",
        Impact.REINSTALL: """
            machine.install.disk machine.install.diskSelector machine.install.wipe machine.install.legacyBIOSSupport
        """,
        Impact.IDENTITY: """
            cluster.network.podSubnets cluster.network.serviceSubnets cluster.network.dnsDomain cluster.clusterName
            cluster.id cluster.secret cluster.ca cluster.aggregatorCA cluster.serviceAccount cluster.etcd.ca
            cluster.secretboxEncryptionSecret cluster.aescbcEncryptionSecret machine.type machine.ca
            machine.network.hostname
        """,
    }
)
"""The fields that Talos before 1.14 stores without a reboot. It reboots automatically for any other."""
_SINCE_1_14 = _fields(
    {
        Impact.LIVE: """
            version persist machine.token machine.udev machine.features.rbac machine.features.stableHostname
            machine.features.apidCheckExtKeyUsage machine.features.trustdCheckExtKeyUsage
        """,
        Impact.SERVICE: "machine.baseRuntimeSpecOverrides",
        Impact.REBOOT: """
            machine.env machine.files machine.disks machine.systemDiskEncryption machine.features.diskQuotaSupport
        """,
    }
)
_LINK = "up mtu addresses routes multicast"
_BOND = """
    hardwareAddr links bondMode miimon updelay downdelay useCarrier xmitHashPolicy arpInterval arpIpTargets nsIp6Targets
    arpValidate arpAllTargets lacpRate failOverMac adSelect adActorSysPrio adUserPortKey adLACPActive primaryReselect
    resendIGMP minLinks lpInterval packetsPerSlave numPeerNotif tlbLogicalLb allSlavesActive peerNotifDelay missedMax
    primary
"""
_NETWORK = f"""
    BGPInstanceConfig: vrf localASN routerID routeSource advertise multipath maxPaths installRoutes importRoutes
        neighbors
    BlackholeRouteConfig: metric
    BondConfig: {_LINK} {_BOND}
    BridgeConfig: {_LINK} hardwareAddr links stp vlan
    DHCPv4Config: routeMetric ignoreHostname ignoreRoutes clientIdentifier duidRaw
    DHCPv6Config: routeMetric ignoreHostname clientIdentifier duidRaw
    DummyLinkConfig: {_LINK} hardwareAddr
    EthernetConfig: selector features rings channels wakeOnLan flowControl
    HCloudVIPConfig: link apiToken
    HTTPProbeConfig: interval failureThreshold url timeout
    KubeSpanEndpointsConfig: extraAnnouncedEndpoints
    Layer2VIPConfig: link
    LinkAliasConfig: selector
    LinkConfig: {_LINK}
    MacVLANConfig: {_LINK} mode parent hardwareAddr
    NetworkDefaultActionConfig: ingress
    NetworkLinkIngressConfig: destinationAddresses
    NetworkRuleConfig: portSelector ingress
    RoutingRuleConfig: src dst table action iifName oifName fwMark fwMask
    SideroLinkConfig: apiUrl uniqueToken
    StaticEndpointsConfig: addresses hostnames
    TCPProbeConfig: interval failureThreshold endpoint timeout
    VLANConfig: {_LINK} vlanID vlanMode parent
    VRFConfig: {_LINK} hardwareAddr links table
    VXLANConfig: {_LINK} id local group parent port learning hardwareAddr
    VethConfig: {_LINK} peer
    WireguardConfig: {_LINK} privateKey listenPort firewallMark peers
"""
_STORAGE = """
    ExistingVolumeConfig: discovery mount trim scrub
    ExternalVolumeConfig: filesystemType mount
    FilesystemScrubConfig: interval
    FilesystemTrimConfig: interval chunkSize chunkDelay minLength
    InlineDataVolumeConfig: secret files
    LVMLogicalVolumeConfig: type mirrors stripes provisioning
    LVMVolumeGroupConfig: provisioning
    RAIDArrayConfig: level metadata provisioning
    RawVolumeConfig: provisioning encryption
    SwapVolumeConfig: provisioning encryption
    UserVolumeConfig: volumeType provisioning filesystem encryption mount trim scrub
    VolumeConfig: provisioning filesystem encryption trim scrub
    ZswapConfig: maxPoolPercent shrinkerEnabled
"""
"""These are the impacts on a new volume. ``immutable_fields`` finds the changes that an existing one cannot take."""
_ONCE_CREATED = _documents(
    {
        Impact.REBOOT: """
            ExistingVolumeConfig: discovery
            ExternalVolumeConfig: filesystemType mount.virtiofs
            RawVolumeConfig: encryption.allowDiscards encryption.options
            SwapVolumeConfig: encryption.allowDiscards encryption.options
            UserVolumeConfig: encryption.allowDiscards encryption.options filesystem.projectQuotaSupport
            VolumeConfig: encryption.allowDiscards encryption.options
        """,
    }
)
"""Talos reads these when it locates, opens or mounts a volume, and leaves a ready one alone (volume_manager.go)."""
_DOCUMENTS = _documents(
    {
        Impact.NOTHING: "UnattendedInstallConfig: reboot",
        Impact.MANIFESTS: """
            KubeFlannelCNIConfig: backendType backendPort backendMTU backendExtraConfig resources
                kubeNetworkPoliciesArgs healthzPort
            KubeProxyConfig: config resources
        """,
        Impact.LIVE: f"""
            {_NETWORK} {_STORAGE}
            CPUScalingConfig: selector governor energyPerformancePreference minFrequencyKhz maxFrequencyKhz
            ContentLibraryConfig: backing
            DiscoveryServiceConfig: endpoint
            DiskSMARTConfig: interval
            EtcFileConfig: mode contents
            EventSinkConfig: endpoint
            ImageVerificationConfig: rules
            KmsgLogConfig: url extraTags
            OOMConfig: triggerExpression cgroupRankingExpression strictCgroupClassOrdering sampleInterval
            PCIDriverRebindConfig: targetDriver
            SecurityProfileConfig: ignoreCtrlAltDelete
            StoragePoolConfig: volume
            VirtualMachineProfileConfig: machine cpu timers
            WorkloadResourceConfig: taloscontainers virtualMachines
            WatchdogTimerConfig: device timeout
        """,
        # The Kubernetes settings become flags or files of a static pod (Talos v1.14.0-rc.1, controllers/k8s).
        Impact.SERVICE: """
            CRICustomizationConfig: content
            ContainerConfig: image entrypoint args workingDir runAs environment mounts security network resources
                dependsOn devices lifecycle
            ExtensionServiceConfig: configFiles environment
            KubeAPIServerConfig: startupProbes
            KubeAggregatorCAConfig: acceptedCAs
            KubeAuthenticationConfig: configuration
            KubeAuthenticationWebhookConfig: kubeconfig version cacheTTL
            KubeAuthorizerConfig: kubeconfig
            KubeCredentialProviderConfig: configFiles
            KubeEtcdEncryptionConfig: config
            KubeNetworkConfig: nodeCIDRMaskSizeIPv4 nodeCIDRMaskSizeIPv6
            KubePrismConfig: tlsServerName readinessCheck
            KubeServiceAccountConfig: issuer.issuerURL accepted
            TimeSyncConfig: ntp.useNTS
            VirtualMachineConfig: profile powerState cpu memory firmware disks console networking guest video
            WorkloadResourceConfig: reserved kubepods
        """,
        # Only the boot starts sandboxd, and CRI's next start waits for it (Talos v1.14.0-rc.1, system/services/cri.go).
        # containerd and other Go services load the system's CAs once, and Talos restarts none of them for new ones.
        # Only the boot sequence mounts system volumes (v1alpha1_sequencer_tasks.go).
        # Talos partitions the CPUs once per boot, and running pods keep their SELinux labels.
        Impact.REBOOT: """
            CPUPartitionConfig: init system podruntime kubepods taloscontainers virtualMachines
            SecurityProfileConfig: workloadIsolation selinuxCategories
            TrustedRootsConfig: certificates
            VolumeConfig: mount
        """,
        Impact.ETCD_RESTART: "EtcdCAConfig: acceptedCAs",
        Impact.IDENTITY: "HostnameConfig: auto",
    }
)
"""The keys of documents that replace no v1alpha1 field."""
_ALL = {**_ACCEPTED_LIVE, **_SINCE_1_14, **_DOCUMENTS}


def impact_of(setting: Path, minor: int) -> Impact:
    if not is_accepted_live(setting, minor):
        return Impact.REBOOT
    if setting[:2] == ("machine", "nodeTaints") and registers_worker_taints(Contract(1, minor)):
        return Impact.SERVICE  # the taints are in the kubelet's config
    impact = _lookup(_ALL, setting) or _impact_of_section(setting)
    if impact is Impact.REBOOT and is_within(setting, *ETCD_SETTINGS) and restarts_etcd_to_apply(Contract(1, minor)):
        return Impact.ETCD_RESTART
    return impact


def impact_on_existing_volume(setting: Path) -> Impact | None:
    """Return the impact of a changed setting on an existing volume, if it differs from that on a new one."""
    return _lookup(_ONCE_CREATED, setting)


def is_accepted_live(setting: Path, minor: int) -> bool:
    """Return whether Talos stores a changed setting without a reboot, even if only a boot reads it."""
    if never_reboots_to_apply(Contract(1, minor)) or setting[:1] not in (("machine",), ("persist",), ("version",)):
        return True
    return _lookup(_ACCEPTED_LIVE, setting) is not None


def _lookup(table: _Table, setting: Path) -> Impact | None:
    prefixes = (setting[:length] for length in range(len(setting), 0, -1))
    return next((table[prefix] for prefix in prefixes if prefix in table), None)


def _impact_of_section(section: Path) -> Impact:
    """Return the impact of an empty map or document. It sets nothing, so it has the least impact of its settings."""
    impacts = [impact for setting, impact in _ALL.items() if is_within(setting, section)]
    if len(section) == 1 and section[0] in DOCUMENTS:
        mappings = MAPPINGS_BY_KIND.get(str(section[0]), ())
        impacts += [_lookup(_ALL, mapping.field) or Impact.UNKNOWN for mapping in mappings]
    return min(impacts, key=[*Impact].index, default=Impact.UNKNOWN)
