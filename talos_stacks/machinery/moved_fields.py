"""The one table of the v1alpha1 fields that documents replace. Covers Talos 1.10 to 1.15.

``fields`` reads documents as fields with it, the checks take their hints from it, and a raise of the contract
converts patches by it. Source: the bridges in Talos v1.15.0, pkg/machinery/config/types/v1alpha1.
"""

import posixpath
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Literal

from talos_stacks.machinery.releases.talos_features import (
    Since,
    uses_documents,
    uses_etcd_documents,
    uses_hostname_document,
)

Path = tuple[str, ...]
Merge = Literal["replace", "by-key", "documents-first", "documents-last", "if-enabled"]


@dataclass(frozen=True)
class MovedField:
    """A v1alpha1 field, and what replaces it."""

    field: str
    """The dotted path. ``*`` stands for each entry of a list or a map."""
    target: str = ""
    """``KIND`` or ``KIND:KEY``. Empty if no document has the setting."""
    convert: str = ""
    """The name of the conversion to the target. Empty if there is none, or if a parent's covers the field."""
    read: str = ""
    """The name of the conversion back to the field, if a config's documents are read as this field."""
    rule: Literal["", "replaced", "removed", "conflicting"] = ""
    """Why a contract with the move rejects the field. A conflict ends if a patch deletes the generated document."""
    stack_key: str = ""
    """The stack key to set instead. ``KEY: =`` takes the field's boolean, and ``KEY: !`` its opposite."""
    hint: str | tuple[str, str] = ""
    """The fix, unless it is to use the stack key or the target. A pair is for true and for false."""
    manual: str = ""
    """What replaces a value that cannot be converted."""
    keys: str = ""
    """The keys that a map or each entry has in its document: ``KEY``, ``KEY=TARGET`` or ``KEY=TARGET:READ``.

    An empty ``KEY`` stands for the entry itself, and the target ``name`` for the name of the document.
    """
    merge: Merge = "replace"
    """What Talos does if a config has both the field and documents (config/container/container.go)."""
    since: Since = uses_documents
    """The contracts that have the move."""

    @property
    def path(self) -> Path:
        """The field's keys, up to the first ``*``."""
        return tuple(self.field.partition(".*")[0].split("."))

    @property
    def kind(self) -> str:
        """The kind of the document that has the setting."""
        return self.target.partition(":")[0]

    @property
    def key(self) -> Path:
        """The path in that document. It is empty if the field fills whole documents."""
        return tuple(filter(None, self.target.partition(":")[2].split(".")))


def _same(parent: str, kind: str, keys: str, **columns: Any) -> Iterator[MovedField]:
    """Yield the fields that a document has with the same value. "field=key" marks a different name."""
    columns = {"convert": "copy", "read": "copy", "rule": "replaced", **columns}
    for name, _, key in (entry.partition("=") for entry in keys.split()):
        yield MovedField(f"{parent}.{name}", f"{kind}:{key or name}", **columns)


def _replaced(field: str, target: str, convert: str = "", **columns: Any) -> MovedField:
    return MovedField(field, target, convert, rule="replaced", **columns)


def _conflicting(field: str, target: str = "", convert: str = "", **columns: Any) -> MovedField:
    return MovedField(field, target, convert, rule="conflicting", **columns)


_REMOVE = "remove it"
_COMPONENT = "image extraArgs env resources"
_DISK = "the node's installDisk"
_INSTALL = "UnattendedInstallConfig"
_KEY = "the key in the machine secrets; first rewrite all Secrets with that key, and deploy without this field"

MOVED_FIELDS = (
    # The cluster's identity
    *_same("cluster", "KubeClusterConfig", "clusterName", stack_key="name"),
    *_same("cluster.controlPlane", "KubeClusterConfig", "endpoint", stack_key="endpoint"),
    *_same("cluster", "DiscoveryIdentityConfig", "id=clusterID secret=clusterSecret", hint=_REMOVE),
    _replaced("cluster.ca", "KubeAPIServerCAConfig:issuingCA", "ca", read="pair", hint=_REMOVE),
    _replaced(
        "cluster.acceptedCAs.*",
        "KubeAPIServerCAConfig:acceptedCAs",
        "ca",
        read="certificates",
        hint="use acceptedCAs in a KubeAPIServerCAConfig, with each certificate as PEM text",
        manual="acceptedCAs in a KubeAPIServerCAConfig, which takes PEM text instead of base64",
    ),
    _replaced("cluster.aggregatorCA", "KubeAggregatorCAConfig:issuingCA", "ca", read="pair", hint=_REMOVE),
    _replaced(
        "cluster.serviceAccount.key", "KubeServiceAccountConfig:issuer.privateKey", "pem", read="pem", hint=_REMOVE
    ),
    _replaced(
        "cluster.secretboxEncryptionSecret",
        "KubeEtcdEncryptionConfig:config",
        read="secretbox",
        hint=_REMOVE,
        manual=_KEY,
    ),
    _conflicting(
        "cluster.aescbcEncryptionSecret",
        hint="remove it, once all Secrets have been rewritten with the secretbox key",
        manual=_KEY,
    ),
    # Discovery
    MovedField(
        "cluster.discovery",
        "DiscoveryServiceConfig",
        "discovery",
        manual="a DiscoveryServiceConfig; the Kubernetes registry has no document",
    ),
    _replaced(
        "cluster.discovery.enabled", "DiscoveryServiceConfig:endpoint", read="is-set", stack_key="network.discovery: ="
    ),
    _conflicting("cluster.discovery.registries.kubernetes", hint="remove it: only the discovery service is supported"),
    _conflicting("cluster.discovery.registries.service.disabled", stack_key="network.discovery: !"),
    _conflicting(
        "cluster.discovery.registries.service.endpoint", hint="use endpoint in a DiscoveryServiceConfig named default"
    ),
    # The pod network
    *_same("cluster.network", "KubeNetworkConfig", "dnsDomain", stack_key="network.dnsDomain"),
    *_same("cluster.network", "KubeNetworkConfig", "podSubnets", stack_key="network.podSubnets"),
    *_same("cluster.network", "KubeNetworkConfig", "serviceSubnets", stack_key="network.serviceSubnets"),
    MovedField("cluster.network.cni", "KubeFlannelCNIConfig", "cni"),
    _replaced("cluster.network.cni.name", "KubeFlannelCNIConfig:backendType", read="flannel"),
    *_same(
        "cluster.network.cni.flannel",
        "KubeFlannelCNIConfig",
        "extraArgs kubeNetworkPoliciesEnabled",
        convert="",
        rule="conflicting",
    ),
    _conflicting("cluster.network.cni.urls", hint="use a KubeExternalManifestConfig for each URL"),
    *_same("cluster.proxy", "KubeProxyConfig", "image mode"),
    *_same(
        "cluster.proxy",
        "KubeProxyConfig",
        "extraArgs",
        hint="use config in a KubeProxyConfig, because kube-proxy then ignores most flags",
    ),
    _replaced(
        "cluster.proxy.disabled", "KubeProxyConfig:enabled", "negate", read="negate", stack_key="network.kubeProxy: !"
    ),
    *_same("cluster.coreDNS", "KubeCoreDNSConfig", "image"),
    _replaced("cluster.coreDNS.disabled", "KubeCoreDNSConfig:enabled", "negate", read="negate"),
    # The control plane
    *_same("cluster.apiServer", "KubeAPIServerConfig", f"{_COMPONENT} certSANs=certExtraSANs"),
    *_same("cluster.controlPlane", "KubeAPIServerConfig", "localAPIServerPort=apiPort"),
    *_same("cluster.apiServer", "KubeAuditPolicyConfig", "auditPolicy=configuration"),
    _replaced(
        "cluster.apiServer.admissionControl.*",
        "KubeAdmissionControlConfig",
        "deletable-entry",
        keys="name configuration",
        hint="use a KubeAdmissionControlConfig for each plugin",
    ),
    _replaced(
        "cluster.apiServer.authorizationConfig.*",
        "KubeAuthorizerConfig",
        "entry",
        keys="name type webhook",
        hint="use a KubeAuthorizerConfig for each authorizer",
    ),
    _conflicting("cluster.apiServer.disablePodSecurityPolicy", convert="drop"),
    *_same("cluster.controllerManager", "KubeControllerManagerConfig", _COMPONENT),
    *_same("cluster.scheduler", "KubeSchedulerConfig", f"{_COMPONENT} config"),
    *(
        MovedField(
            f"cluster.{component}.extraVolumes",
            rule="removed",
            hint="remove it: extra volumes are not supported",
            manual="nothing: control plane components cannot mount volumes",
        )
        for component in ("apiServer", "controllerManager", "scheduler")
    ),
    *(
        _conflicting(f"machine.controlPlane.{component}.disabled", f"{kind}:enabled", "negate", read="negate")
        for component, kind in (
            ("controllerManager", "KubeControllerManagerConfig"),
            ("scheduler", "KubeSchedulerConfig"),
        )
    ),
    MovedField(
        "cluster.inlineManifests.*",
        "KubeInlineManifestConfig",
        "entry",
        keys="name contents=manifest",
        merge="documents-first",
    ),
    MovedField(
        "cluster.extraManifests.*",
        "KubeExternalManifestConfig",
        "external-manifest",
        keys="=url",
        merge="documents-first",
    ),
    MovedField(
        "cluster.extraManifestHeaders",
        "KubeExternalManifestConfig:headers",
        read="copy",
        manual="headers in each KubeExternalManifestConfig",
        merge="by-key",
    ),
    # etcd
    _replaced("cluster.etcd.ca", "EtcdCAConfig:issuingCA", "ca", read="pair", hint=_REMOVE, since=uses_etcd_documents),
    *_same(
        "cluster.etcd", "EtcdMemberConfig", "image extraArgs advertisedSubnets listenSubnets", since=uses_etcd_documents
    ),
    _replaced(
        "cluster.etcd.subnet",
        "EtcdMemberConfig:advertisedSubnets",
        manual="advertisedSubnets, which also limits where etcd listens; deploy cluster.etcd.advertisedSubnets first",
        since=uses_etcd_documents,
    ),
    # The Node and the kubelet
    *_same("machine", "KubeNodeConfig", "nodeLabels=labels nodeAnnotations=annotations nodeTaints=taints"),
    *_same("machine.kubelet", "KubeNodeConfig", "nodeIP skipNodeRegistration registerWithFQDN"),
    *(
        _conflicting(
            f"cluster.{key}", "KubeNodeConfig:taints", "scheduling", stack_key="allowSchedulingOnControlPlanes: ="
        )
        for key in ("allowSchedulingOnControlPlanes", "allowSchedulingOnMasters")
    ),
    *_same("machine.kubelet", "KubeletConfig", "image extraArgs clusterDNS extraConfig=config"),
    *_same("machine.kubelet", "KubeletConfig", "defaultRuntimeSeccompProfileEnabled", rule="conflicting"),
    *_same("machine.kubelet", "KubeCredentialProviderConfig", "credentialProviderConfig=configuration"),
    _conflicting(
        "machine.kubelet.disableManifestsDirectory",
        convert="drop-if-true",
        hint="remove it, and use a KubeStaticPodConfig for each static pod",
        manual="a KubeStaticPodConfig for each pod in /etc/kubernetes/manifests",
    ),
    MovedField(
        "machine.kubelet.extraMounts.*",
        convert="kubelet-mount",
        rule="removed",
        hint="remove it: the kubelet already sees everything under /var/mnt",
        manual="a user volume: the kubelet sees only /var/mnt and its own folders",
    ),
    MovedField("machine.pods.*", "KubeStaticPodConfig", "static-pod", keys="=pod", merge="documents-first"),
    # Features. Talos ignores those that are dropped, or a document implies them.
    MovedField("machine.features.rbac", convert="drop"),
    MovedField("machine.features.apidCheckExtKeyUsage", convert="drop"),
    MovedField("machine.features.kubePrism", "KubePrismConfig", "kube-prism"),
    _replaced("machine.features.kubePrism.port", "KubePrismConfig:port", read="copy"),
    _replaced(
        "machine.features.kubePrism.enabled",
        "KubePrismConfig:port",
        read="is-set",
        hint=(_REMOVE, "remove it, and delete the KubePrismConfig with $patch: delete"),
    ),
    MovedField(
        "machine.features.kubernetesTalosAPIAccess",
        "KubeTalosAPIAccessConfig",
        "talos-api-access",
        keys="allowedRoles allowedKubernetesNamespaces",
    ),
    MovedField("machine.features.imageCache.localEnabled", "ImageCacheConfig:local.enabled", "copy", read="copy"),
    # The installation
    *_same("machine.install", _INSTALL, "image=installer.image", stack_key="the node's image under images"),
    _replaced(
        "machine.install.wipe",
        f"{_INSTALL}:provisioning.wipe",
        "wipe",
        read="copy",
        hint="use provisioning.wipe in an UnattendedInstallConfig, and repeat the selector beside it:"
        " diskSelector: { match: {{ facts.install_expression | flow }} }",
        manual="provisioning: { wipe: true, diskSelector: { match: {{ facts.install_expression | flow }} } }"
        " in an UnattendedInstallConfig",
    ),
    _replaced("machine.install.disk", f"{_INSTALL}:provisioning.diskSelector", "disk", stack_key=_DISK),
    _replaced(
        "machine.install.diskSelector", f"{_INSTALL}:provisioning.diskSelector", "disk", read="copy", stack_key=_DISK
    ),
    _conflicting("machine.install.bootloader", convert="drop"),
    _conflicting("machine.install.grubUseUKICmdline", convert="drop"),
    _conflicting(
        "machine.install.legacyBIOSSupport",
        convert="drop-if-false",
        manual="nothing: the installer no longer marks the partition as bootable",
    ),
    _conflicting(
        "machine.install.extensions",
        stack_key="the extensions of the node's image under images",
        manual="images.NAME.extensions in the stack file",
    ),
    MovedField(
        "machine.install.extraKernelArgs",
        manual="images.NAME.extraKernelArgs in the stack file; deploy that change first",
    ),
    # The host's network
    MovedField(
        "machine.network.hostname", "HostnameConfig:hostname", "hostname", read="copy", since=uses_hostname_document
    ),
    MovedField("machine.features.stableHostname", "HostnameConfig:auto", "drop", since=uses_hostname_document),
    _replaced(
        "machine.network.interfaces.*",
        "LinkConfig",
        "interface",
        manual="otherLinks in the stack file, or a LinkConfig, BondConfig or other link document",
    ),
    *(MovedField("machine.network.interfaces.*", kind) for kind in ("BondConfig", "VLANConfig", "DHCPv4Config")),
    *_same("machine.features", "ResolverConfig", "hostDNS", rule="conflicting", merge="if-enabled"),
    _replaced(
        "machine.network.nameservers",
        "ResolverConfig:nameservers",
        "nameservers",
        read="addresses",
        stack_key="network.nameservers",
    ),
    _replaced("machine.network.searchDomains", "ResolverConfig:searchDomains.domains", "copy", read="copy"),
    _conflicting(
        "machine.network.disableSearchDomain",
        "ResolverConfig:searchDomains.disableDefault",
        "copy",
        read="copy",
        hint=("use searchDomains.disableDefault in a ResolverConfig", ""),
    ),
    MovedField(
        "machine.network.extraHostEntries.*",
        "StaticHostConfig",
        "entry",
        keys="ip=name aliases=hostnames",
        merge="documents-last",
    ),
    MovedField(
        "machine.network.kubespan",
        "KubeSpanConfig",
        "map",
        keys="enabled advertiseKubernetesNetworks allowDownPeerBypass harvestExtraEndpoints mtu filters",
    ),
    MovedField(
        "machine.time",
        "TimeSyncConfig",
        "time",
        keys="servers=ntp.servers servers=ptp.devices bootTimeout disabled=enabled:negate",
    ),
    # The host's other settings
    *_same("machine", "EnvironmentConfig", "env=variables", rule="", merge="by-key"),
    *_same("machine", "SysctlConfig", "sysctls=params", rule="", merge="by-key"),
    *_same("machine", "SysfsConfig", "sysfs=params", rule="", merge="by-key"),
    MovedField("machine.baseRuntimeSpecOverrides", "CRIBaseRuntimeSpecConfig:overrides", "copy", read="copy"),
    MovedField("machine.udev.rules", "UdevRulesConfig:rules", "copy", read="copy"),
    MovedField(
        "machine.kernel.modules.*",
        "KernelModuleConfig",
        "deletable-entry",
        keys="name parameters",
        merge="documents-last",
    ),
    MovedField(
        "machine.seccompProfiles.*",
        "SeccompProfileConfig",
        "entry",
        keys="name value=profile",
        merge="documents-last",
        since=uses_etcd_documents,
    ),
    MovedField(
        "machine.registries.mirrors.*",
        "RegistryMirrorConfig",
        "mirror",
        keys="endpoints=endpoints:urls overridePath=endpoints:overrides-path skipFallback",
        merge="by-key",
    ),
    MovedField(
        "machine.registries.config.*.auth",
        "RegistryAuthConfig",
        "registry-auth",
        keys="username password auth identityToken",
        merge="by-key",
    ),
    MovedField(
        "machine.registries.config.*.tls",
        "RegistryTLSConfig",
        "registry-tls",
        keys="insecureSkipVerify ca=ca:pem clientIdentity=clientIdentity:pair",
        merge="by-key",
        manual="a RegistryTLSConfig, which takes PEM text instead of base64",
    ),
    MovedField(
        "machine.disks", manual="a UserVolumeConfig or an ExistingVolumeConfig, which mounts the volume under /var/mnt"
    ),
    MovedField(
        "machine.files", manual="an EtcFileConfig for a file in /etc, or a CRICustomizationConfig for containerd"
    ),
    MovedField(
        "machine.systemDiskEncryption",
        manual="encryption in a VolumeConfig for STATE and one for EPHEMERAL, with the same keys",
    ),
    # Deletions in a patch
    MovedField("machine.install.disk.$patch", convert="drop"),
    MovedField("machine.install.extraKernelArgs.$patch", convert="drop"),
    MovedField("machine.features.kubePrism.$patch", "KubePrismConfig", "delete"),
    MovedField("cluster.apiServer.admissionControl.$patch", "KubeAdmissionControlConfig", "delete-pod-security"),
    MovedField("cluster.discovery.$patch", "DiscoveryServiceConfig", "delete-default"),
)

OPTIONAL_KINDS = frozenset(
    (
        *("CRIBaseRuntimeSpecConfig", "EnvironmentConfig", "HostnameConfig", "ImageCacheConfig", "KubeSpanConfig"),
        *("KubeCredentialProviderConfig", "KubeExternalManifestConfig", "KubeTalosAPIAccessConfig", "ResolverConfig"),
        *("SeccompProfileConfig", "SysctlConfig", "SysfsConfig", "TimeSyncConfig", "UdevRulesConfig"),
    )
)
"""The documents that are not tied to a contract: a patch can choose between them and their fields."""

AUTHENTICATION = "configuration in a KubeAuthenticationConfig"
SIGNING_ALGORITHMS = "oidc-signing-algs"
"""The flag that has no setting, because an API server with an authentication config accepts every algorithm."""
MOVED_FLAGS = {
    "apiServer": {
        "anonymous-auth": AUTHENTICATION,
        "authentication-config": AUTHENTICATION,
        "oidc-ca-file": AUTHENTICATION,
        "oidc-required-claim": AUTHENTICATION,
        SIGNING_ALGORITHMS: "a config that accepts all algorithms; remove it, and raise again before the next `up`",
        "oidc-": "apiServer.oidc in the stack file",
        "authorization-": "a KubeAuthorizerConfig",
    },
    "controllerManager": {"node-cidr-mask-size": "nodeCIDRMaskSizeIPv4 or nodeCIDRMaskSizeIPv6 in a KubeNetworkConfig"},
    "proxy": {"": "config in a KubeProxyConfig: kube-proxy ignores most flags once it has a config file"},
}
"""What replaces the ``extraArgs`` that have a setting of their own, by component and first matching prefix."""


def is_user_volume_mount(source: str, destination: str) -> bool:
    """Return whether a kubelet mount only repeats a path under /var/mnt, which the kubelet sees from Talos 1.14 on."""
    source = posixpath.normpath(source)
    return source == posixpath.normpath(destination) and f"{source}/".startswith("/var/mnt/")
