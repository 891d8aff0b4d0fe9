"""Validation of each document kind in Talos 1.14. tests/oracle also runs these samples through Talos's library."""

import pytest

from talos_stacks.machinery import ConfigError, parse_configuration, validate
from talos_stacks.machinery.errors import ConfigProblem
from talos_stacks.machinery.structure import DOCUMENTS
from tests.machinery.texts import has_valid_path, with_api_version

VALID = [
    "kind: FilesystemTrimConfig\ninterval: 24h",
    "kind: FilesystemScrubConfig\ninterval: 10s",
    "kind: VolumeConfig\nname: ETCD\nprovisioning: {diskSelector: {match: system_disk}}\nmount: {secure: true}",
    "kind: VolumeConfig\nname: EPHEMERAL\nfilesystem: {xfs: {minAllocationGroupSize: 4GiB}}\nmount: {secure: false}",
    "kind: VolumeConfig\nname: LOG\nencryption: {provider: luks2, allowDiscards: true, keys: [{slot: 0, tpm: {}}]}",
    "kind: VolumeConfig\nname: CRI\ntrim: {enabled: true, interval: 1h}\nscrub: {enabled: false, interval: 1h}",
    "kind: UserVolumeConfig\nname: a\nvolumeType: directory\nmount: {secure: false}\nencryption: {allowDiscards: true}",
    "kind: UserVolumeConfig\nname: a\nfilesystem: {type: btrfs}\n"
    "provisioning: {diskSelector: {match: disk.firmware_version == 'a'}, maxSize: 1GB}",
    "kind: ExistingVolumeConfig\nname: a\ndiscovery: {volumeSelector: {match: volume.size == 1u}}\n"
    "trim: {interval: 1h}",
    "kind: LVMVolumeGroupConfig\nname: vg_a-1\nprovisioning: {volumeSelector: {match: volume_id == 'r-a'}}",
    "kind: LVMVolumeGroupConfig\nname: a\n"
    "provisioning: {volumeSelector: {match: \"!system_disk && glob('a*', volume.name)\"}}",
    "kind: LVMLogicalVolumeConfig\nname: a\ntype: linear\nprovisioning: {volumeGroup: b, minSize: 1GB, maxSize: 50%}",
    "kind: LVMLogicalVolumeConfig\nname: a\ntype: raid10\nmirrors: 1\nstripes: 2\n"
    "provisioning: {volumeGroup: b, maxSize: 1GB}",
    "kind: RAIDArrayConfig\nname: a\nlevel: raid1\nmetadata: '1.2'\n"
    "provisioning: {volumeSelector: {match: disk.rotational}}",
    "kind: ContainerConfig\nname: a-1\nimage: registry.example.com:5000/a/b:v1@sha256:"
    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\nenvironment: [A=b, C=]\n"
    "runAs: {uid: 0, gid: 1000}\nnetwork: {mode: host}\nresources: {limits: {cpu: 1500m, memory: 512MiB}}\n"
    "security: {profile: privileged, capabilities: {add: [NET_ADMIN], drop: [ALL]}}\n"
    "mounts: [{tmpfs: {destination: /a}}, {userVolume: {name: b, destination: /b, options: [ro, nosuid]}}]\n"
    "dependsOn: {paths: [/a], networks: [addresses], time: true}",
    "kind: CRICustomizationConfig\nname: example.com/metrics\ncontent: '[plugins]'",
    "kind: CRIBaseRuntimeSpecConfig\n"
    "overrides: {process: {rlimits: [{type: RLIMIT_NOFILE, hard: 1024, soft: 1024}]}, a: 1}",
    "kind: CRIBaseRuntimeSpecConfig\n"
    "overrides: {linux: {sysctl: {a: b}, rootfsPropagation: ~}, windows: {a: 1}, HOSTNAME: a}",
    "kind: BGPInstanceConfig\nname: a\nlocalASN: 65001\nrouterID: 10.0.0.1\nadvertise: [dummy0]\nneighbors:\n"
    "  - {link: eth0, holdTime: 9s, bfd: {transmitInterval: 300ms}}\n  - {address: 10.0.0.2, peerASN: 65000}\n"
    "importRoutes:\n"
    "  - {bgpInstance: b, prefixes: [10.0.0.0/24, 'fd00::/64']}\n  - {bgpInstance: c, prefixes: [10.0.1.0/24]}",
    "kind: HTTPProbeConfig\nname: a\nurl: https://example.com/healthz\ninterval: 1s\nfailureThreshold: 3\ntimeout: 10s",
    "kind: ResolverConfig\nhostDNS: {enabled: true, forwardKubeDNSToHost: true}\nsearchDomains: {domains: []}\n"
    "nameservers:\n"
    "  - {address: 9.9.9.9, protocol: DoT, tlsServerName: dns.example.com}\n  - {address: 1.1.1.1}",
    "kind: TimeSyncConfig\nntp: {useNTS: true, servers: [time.example.com]}",
    "kind: TimeSyncConfig\nntp: {useNTS: false, servers: [10.0.0.1]}",
    "kind: Layer2VIPConfig\nname: fe80::1%eth0\nlink: eth0",
    "kind: DHCPv4Config\nname: eth0\nignoreRoutes: true",
    "kind: VethConfig\nname: a\naddresses: [{address: 10.0.0.1/31}]\npeer: {name: b, mtu: 9000}",
    "kind: VethConfig\nname: a\npeer: {name: b}\n---\nkind: LinkConfig\nname: c",
    "kind: EtcFileConfig\nname: nfsmount.conf\nmode: 0o600\ncontents: a",
    "kind: EtcFileConfig\nname: cri.d/../a/b",
    "kind: KernelModuleConfig\nname: btrfs\nparameters: [a=b]",
    "kind: SecurityProfileConfig\nworkloadIsolation: true",
    "kind: SysctlConfig\nparams: {net.ipv4.ip_forward: 0}",
    "kind: SysfsConfig\nparams: {devices.system.cpu.cpu0.cpufreq.scaling_governor: performance}",
    "kind: UdevRulesConfig\nrules: ['SUBSYSTEM==\"drm\"']",
    "kind: UnattendedInstallConfig\ninstaller: {image: a}\n"
    "provisioning: {wipe: false, diskSelector: {match: system_disk}}",
    "kind: LinkAliasConfig\nname: net%d\nselector: {match: link.veth.peer_name == 'a'}",
    "kind: RegistryTLSConfig\nname: a\nclientIdentity:\n"
    '  cert: "-----BEGIN CERTIFICATE-----\\nYWJj\\n-----END CERTIFICATE-----"\n'
    '  key: "-----BEGIN PRIVATE KEY-----\\nYWJj\\n-----END PRIVATE KEY-----"',
    "kind: ImageVerificationConfig\nrules: [{image: localhost/*, skip: true}, {image: '*', deny: true}]",
]
INVALID = [
    ("kind: FilesystemTrimConfig\ninterval: -1s", "interval must not be negative"),
    ("kind: FilesystemScrubConfig\ninterval: 9s", "interval must be at least 10s"),
    ("kind: VolumeConfig\nname: META", "name must be one of STATE, EPHEMERAL, IMAGECACHE, ETCD, CRI, KUBELET, LOG"),
    ("kind: VolumeConfig\nname: STATE\nmount: {secure: true}", "mount cannot be set for STATE"),
    ("kind: VolumeConfig\nname: IMAGECACHE\nfilesystem: {xfs: {}}", "filesystem cannot be set for IMAGECACHE"),
    ("kind: VolumeConfig\nname: KUBELET\nmount: {secure: true}", "mount requires provisioning: KUBELET is a directory"),
    ("kind: VolumeConfig\nname: EPHEMERAL\nscrub: {interval: 1s}", "scrub: interval must be at least 10s"),
    (
        "kind: UserVolumeConfig\nname: a\nvolumeType: directory\ntrim: {interval: -1h}",
        "trim: interval must not be negative",
    ),
    (
        "kind: UserVolumeConfig\nname: a\nvolumeType: directory\nmount: {disableAccessTime: true}",
        "mount does not apply",
    ),
    ("kind: UserVolumeConfig\nname: a\nvolumeType: directory\nfilesystem: {xfs: {}}", "filesystem does not apply"),
    (
        "kind: UserVolumeConfig\nname: a\nprovisioning: {diskSelector: {match: system_disk}, maxSize: 1GB}\n"
        "filesystem: {type: btrfs, xfs: {}}",
        "filesystem.xfs is valid only for xfs",
    ),
    (
        "kind: ExistingVolumeConfig\nname: a\ndiscovery: {volumeSelector: {match: volume_id == 'a'}}",
        "volume_id",
    ),
    ("kind: LVMVolumeGroupConfig\nname: a.b", "must be 1 to 63 letters, digits, hyphens and underscores"),
    ("kind: LVMVolumeGroupConfig\nname: a", "provisioning.volumeSelector.match is missing"),
    ("kind: RAIDArrayConfig\nname: " + "a" * 33, "must be 1 to 32 letters"),
    (
        "kind: RAIDArrayConfig\nname: a\nprovisioning: {volumeSelector: {match: volume.size}}",
        "must return bool, not uint",
    ),
    ("kind: LVMLogicalVolumeConfig\nname: a\nprovisioning: {maxSize: 1GB}", "provisioning.volumeGroup is missing"),
    ("kind: LVMLogicalVolumeConfig\nname: a\nprovisioning: {volumeGroup: b}", "provisioning.maxSize is missing"),
    ("kind: LVMLogicalVolumeConfig\nname: a\nprovisioning: {volumeGroup: b, maxSize: -1%}", "must not be negative"),
    (
        "kind: LVMLogicalVolumeConfig\nname: a\nprovisioning: {volumeGroup: b, minSize: 2GB, maxSize: 1GB}",
        "provisioning.minSize is greater than maxSize",
    ),
    (
        "kind: LVMLogicalVolumeConfig\nname: a\nmirrors: 1\nprovisioning: {volumeGroup: b, maxSize: 1GB}",
        "mirrors is valid only for raid1 and raid10",
    ),
    (
        "kind: LVMLogicalVolumeConfig\nname: a\ntype: raid0\nstripes: 1\nprovisioning: {volumeGroup: b, maxSize: 1GB}",
        "stripes must be at least 2",
    ),
    ("kind: ContainerConfig\nname: A\nimage: nginx", "must be 1 to 63 lowercase letters, digits and hyphens"),
    ("kind: ContainerConfig\nname: a", 'image "" is not a valid image reference'),
    ("kind: ContainerConfig\nname: a\nimage: docker.io/a", 'image "docker.io/a" is not a valid image reference'),
    ("kind: ContainerConfig\nname: a\nimage: nginx:a/b", 'image "nginx:a/b" is not a valid image reference'),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nenvironment: [a]", "environment[0] must be written as KEY=value"),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nrunAs: {uid: -1}", "runAs.uid must not be negative"),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nnetwork: {mode: bridge}", '"bridge" must be none or host'),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\nresources: {limits: {cpu: '1'}}",
        "cpu must be in millicores",
    ),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nresources: {limits: {memory: 1x}}", "memory must be a size"),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\nsecurity: {profile: root}",
        '"root" must be restricted or privileged',
    ),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nsecurity: {capabilities: {add: [ALL]}}", "cannot be ALL"),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\nsecurity: {capabilities: {drop: [CAP_KILL]}}",
        "must be uppercase and without CAP_",
    ),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\nsecurity: {capabilities: {add: [KILL], drop: [KILL]}}",
        '"KILL" is both added and dropped',
    ),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nmounts: [{}]", "exactly one of userVolume, tmpfs, hostPath"),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nmounts: [{tmpfs: {destination: a}}]", "must be an absolute path"),
    ("kind: ContainerConfig\nname: a\nimage: nginx\nmounts: [{userVolume: {destination: /a}}]", "name is missing"),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\n"
        "mounts: [{hostPath: {source: /a, destination: /a, options: [x]}}]",
        '"x" must be one of ro, rw',
    ),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\nmounts: [{tmpfs: {destination: /a, options: [ro, rw]}}]",
        "ro and rw are mutually exclusive",
    ),
    (
        "kind: ContainerConfig\nname: a\nimage: nginx\n"
        "mounts: [{tmpfs: {destination: /a}}, {tmpfs: {destination: /a}}]",
        '"/a" is the destination of two mounts',
    ),
    ("kind: ContainerConfig\nname: a\nimage: nginx\ndependsOn: {paths: [a]}", '"a" is not an absolute path'),
    ("kind: ContainerConfig\nname: a\nimage: nginx\ndependsOn: {networks: [a]}", '"a" must be one of addresses'),
    ("kind: ContainerConfig\nname: a\nimage: nginx\ndependsOn: {containers: [a]}", '"a" must name another container'),
    ("kind: CRICustomizationConfig\nname: customization\ncontent: a", "is reserved by Talos"),
    ("kind: CRICustomizationConfig\nname: a/b/c\ncontent: a", "has more than one slash"),
    (
        "kind: CRIBaseRuntimeSpecConfig\noverrides: {process: {rlimits: [{type: a, hard: '1024'}]}}",
        "overrides: process.rlimits[0].hard must be an integer",
    ),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {process: {noNewPrivileges: 'yes'}}", "must be true or false"),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {hostname: 1, linux: []}", "hostname must be a string"),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {linux: {namespaces: {}}}", "linux.namespaces must be a list"),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {linux: []}", "linux must be a map"),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {a: [.nan]}", "a[0] must be a finite number"),
    ("kind: CRIBaseRuntimeSpecConfig\noverrides: {a: {1: 2}}", "a must be a map with string keys"),
    ("kind: BGPInstanceConfig\nname: a", "localASN is missing"),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nrouterID: 'fd00::1'", "routerID must be an IPv4 address"),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nneighbors: [{peerASN: 1}]", "set either address or link"),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nneighbors: [{link: b}, {link: b}]", '"b" is defined twice'),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nneighbors: [{link: b, holdTime: -1s}]", "must not be negative"),
    (
        "kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nvrf: c\nneighbors: [{link: b, bfd: {}}]",
        "cannot be used in a VRF",
    ),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nimportRoutes: [{bgpInstance: b}]", "prefixes is empty"),
    (
        "kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nimportRoutes: [{bgpInstance: a, prefixes: [10.0.0.0/8]}]",
        "must name another instance, and each instance only once",
    ),
    (
        "kind: BGPInstanceConfig\nname: a\nlocalASN: 1\nimportRoutes: [{bgpInstance: b, prefixes: [10.0.0.1/8]}]",
        '"10.0.0.1/8" is not a valid subnet',
    ),
    (
        "kind: BGPInstanceConfig\nname: a\nlocalASN: 1\n"
        "importRoutes: [{bgpInstance: b, prefixes: [10.0.0.0/8]}, {bgpInstance: c, prefixes: [10.1.0.0/16]}]",
        '"10.1.0.0/16" overlaps 10.0.0.0/8',
    ),
    ("kind: HTTPProbeConfig\nname: a", "url is missing"),
    ("kind: HTTPProbeConfig\nname: a\nurl: ftp://a", "url must be an http or https URL with a host"),
    ("kind: HTTPProbeConfig\nname: a\nurl: https://a\nfailureThreshold: -1", "failureThreshold must not be negative"),
    ("kind: ResolverConfig\nhostDNS: {resolveMemberNames: true}", "resolveMemberNames requires hostDNS.enabled"),
    ("kind: ResolverConfig\nnameservers: [{}]", "nameservers[0].address is missing"),
    (
        "kind: ResolverConfig\nnameservers: [{address: 1.1.1.1, protocol: DoH}]",
        "if, and only if, the protocol is DoT or DoH",
    ),
    ("kind: ResolverConfig\nnameservers: [{address: 1.1.1.1, tlsServerName: a}]", "if, and only if, the protocol is"),
    (
        "kind: TimeSyncConfig\nntp: {useNTS: true, servers: [a, 10.0.0.1]}",
        '"10.0.0.1" is an IP address, but NTS requires hostnames',
    ),
    ("kind: VethConfig\nname: a b\npeer: {name: c}", "name must have at most 15 bytes"),
    ("kind: VethConfig\nname: a\npeer: {addresses: [{}]}", "peer: addresses[0].address must be"),
    ("kind: VethConfig\nname: a\npeer: {name: a}", "VethConfig/a is defined twice"),
    ("kind: VethConfig\nname: a\npeer: {name: b}\n---\nkind: LinkConfig\nname: b", "are mutually exclusive"),
    ("kind: LinkConfig\nname: b\n---\nkind: VethConfig\nname: a\npeer: {name: b}", "are mutually exclusive"),
    ("kind: EtcFileConfig\nname: a/../../b", "name must be a path relative to /etc"),
    ("kind: EtcFileConfig\nname: kubernetes/a", "kubernetes/a is reserved by Talos"),
    ("kind: KernelModuleConfig\nparameters: []", "name is missing"),
    ("kind: SysctlConfig\nparams: {'': a}", "a key is empty"),
    ("kind: SysfsConfig\nparams: {'': a}", "a key is empty"),
    ("kind: UnattendedInstallConfig\ninstaller: {image: a}", "provisioning.diskSelector.match is missing"),
    ("kind: RegistryTLSConfig\nname: a\nclientIdentity: {cert: a, key: a}", "clientIdentity.key contains no PEM data"),
    (
        'kind: RegistryTLSConfig\nname: a\nclientIdentity: {cert: "-----BEGIN A-----\\nYWJj\\n-----END A-----"}',
        "contains PEM blocks other than CERTIFICATE",
    ),
]
VALID_WITH_WARNING = [
    ("kind: ContainerConfig\nname: a\nimage: nginx:1", "has no digest"),
    ("kind: BGPInstanceConfig\nname: a\nlocalASN: 1", "neighbors is empty"),
    (
        "kind: ResolverConfig\nnameservers: [{address: 1.1.1.1, protocol: DoT, tlsServerName: a}]\n"
        "hostDNS: {enabled: true}",
        "are all encrypted",
    ),
    ("kind: UnattendedInstallConfig\nprovisioning: {diskSelector: {match: system_disk}}", "installer.image is missing"),
    ("kind: ImageVerificationConfig\nrules: [{image: a/*, skip: true}]", "matches no image"),
]


def validate_text(text: str, release: str = "v1.14.1") -> tuple[ConfigProblem, ...]:
    return validate(parse_configuration(with_api_version(text), release))


@pytest.mark.parametrize("text", VALID)
def test_valid_document_is_accepted(text: str) -> None:
    assert validate_text(text) == ()


@pytest.mark.parametrize(("text", "message"), INVALID)
def test_invalid_document_is_rejected(text: str, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        validate_text(text)
    assert message in str(caught.value)
    assert all(has_valid_path(problem) for problem in caught.value.problems if problem.document)


@pytest.mark.parametrize(("text", "message"), VALID_WITH_WARNING)
def test_questionable_document_is_accepted_with_warning(text: str, message: str) -> None:
    (warning,) = validate_text(text)
    assert message in str(warning)


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("kind: LinkAliasConfig\nname: a\nselector: {match: link.veth.peer_name == 'a'}", "link has no field veth"),
        ("kind: VolumeConfig\nname: ETCD", "name must be one of STATE, EPHEMERAL, IMAGECACHE"),
        ("kind: UserVolumeConfig\nname: a\nvolumeType: directory\nmount: {secure: false}", "mount does not apply"),
        (
            "kind: RegistryTLSConfig\nname: a\nclientIdentity: {cert: a, key: a}",
            "clientIdentity.cert is not a valid certificate",
        ),
    ],
)
def test_talos_1_13_rejects_1_14_features(text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        validate_text(text, "v1.13.9")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("machine: {registries: {mirrors: {a.b: }}}\n", r"machine\.registries\.mirrors\.a\.b is empty"),
        ("machine: {files: [~]}\n", r"machine\.files\[0\] is empty"),
        ("machine: {nodeAnnotations: {since: 2024-01-01}}\n", "must be a string: quote the date"),
    ],
)
def test_talos_1_14_rejects_nulls_and_unquoted_dates(text: str, message: str) -> None:
    parse_configuration(text, "v1.13.9")
    with pytest.raises(ConfigError, match=message):
        parse_configuration(text, "v1.14.1")


def test_only_talos_1_13_rejects_aliased_address() -> None:
    text = with_api_version("kind: ResolverConfig\nnameservers: [{address: &a 1.1.1.1}, {address: *a }]")
    for release in ("v1.12.4", "v1.14.1"):
        parse_configuration(text, release)
    with pytest.raises(ConfigError, match="must be a literal value"):
        parse_configuration(text, "v1.13.9")


def test_talos_1_12_rejects_duration_without_unit() -> None:
    text = with_api_version("kind: TimeSyncConfig\nbootTimeout: 0")
    parse_configuration(text, "v1.13.0")
    with pytest.raises(ConfigError, match="must be a duration such as 0s"):
        parse_configuration(text, "v1.12.4")


@pytest.mark.parametrize("kind", ["ContainerConfig", "RAIDArrayConfig", "VethConfig", "EtcFileConfig"])
def test_older_release_rejects_new_document_kind(kind: str) -> None:
    assert DOCUMENTS[kind].since == (1, 14, 0)
    with pytest.raises(ConfigError, match=r"requires Talos 1\.14 or later"):
        validate_text(f"kind: {kind}\nname: a", "v1.13.9")
