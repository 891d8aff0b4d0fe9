"""The validation of the v1alpha1 fields and of the documents of Talos 1.13, with a case for each check."""

from functools import partial

import pytest

from talos_stacks.findings import Path
from talos_stacks.machinery import ConfigError, parse_configuration, validate
from tests.machinery import texts
from tests.machinery.texts import has_valid_path

generate_text = partial(texts.generate_text, talos_version="v1.13")
generate_and_parse = partial(texts.generate_and_parse, talos_version="v1.13")
KEY = "OJ34O6J1z4ZZB+t16c+vYrzIrKddxyU3Z2eLhwYzqE8="


def document(kind: str, text: str) -> str:
    return f"apiVersion: v1alpha1\nkind: {kind}\n{text}\n"


CONTROL_PLANE = [
    ("cluster: {controlPlane: {endpoint: 'https://a:0'}}", "cluster.controlPlane.endpoint is invalid"),
    ("cluster: {controlPlane: {$patch: delete}}", "cluster.controlPlane.endpoint is missing"),
    ("cluster: {network: {dnsDomain: 'a b'}}", '"a b" is not a valid DNS name'),
    ("cluster: {network: {cni: {name: calico}}}", '"calico" must be one of flannel, custom, none'),
    ("cluster: {network: {cni: {name: none, urls: ['https://a']}}}", "urls must be empty if the CNI is none"),
    ("cluster: {network: {cni: {name: custom, urls: ['https://']}}}", "cni.urls: it has no host"),
    ("cluster: {network: {cni: {name: none, flannel: {extraArgs: [a]}}}}", "extraArgs must be empty"),
    ("cluster: {etcd: {ca: {$patch: delete}}}", "cluster.etcd.ca is missing"),
    ("cluster: {etcd: {subnet: 10.0.0.0/8, advertisedSubnets: [10.0.0.0/8]}}", "use only advertisedSubnets"),
    ("cluster: {etcd: {listenSubnets: [10.0.0.0/33]}}", '"10.0.0.0/33" is not a valid subnet'),
    ("cluster: {inlineManifests: [{contents: a}]}", "a manifest has no name"),
    ("cluster: {id: {$patch: delete}}", "cluster.discovery requires cluster.id"),
    ("cluster: {discovery: {registries: {service: {endpoint: 'https://a/b'}}}}", "must have no path"),
    ("cluster: {externalCloudProvider: {manifests: ['https://a']}}", "is disabled but lists manifests"),
    ("cluster: {apiServer: {resources: {limits: {disk: 1}}}}", '"disk" must be memory or cpu'),
    ("cluster: {apiServer: {authorizationConfig: [{type: A, name: a}]}}", 'type "A" must be one of'),
    ("machine: {ca: {$patch: delete}}", "machine.ca is required on a control plane"),
    ("machine: {ca: {crt: YWJj}}", "machine.ca.key is required on a control plane"),
    ("machine: {install: {disk: {$patch: delete}}}", "requires disk or diskSelector"),
    ("machine: {install: {$patch: delete}}", "machine.install is required in metal mode"),
    ("machine: {install: {diskSelector: {name: a}}}", "diskSelector.name is not supported"),
    ("machine: {install: {diskSelector: {type: tape}}}", '"tape" must be one of'),
    ("machine: {install: {extraKernelArgs: [a]}}", "has no effect while grubUseUKICmdline is true"),
    ("machine: {install: {extensions: [{image: a}, {image: a}]}}", '"a" is defined twice'),
    ("machine: {type: boss}", 'machine.type "boss" is unknown'),
    ("machine: {disks: [{partitions: [{mountpoint: /a}, {mountpoint: /b}]}]}", "only the last partition"),
    ("machine: {kubelet: {nodeIP: {validSubnets: ['!x']}}}", '"!x" is not a valid subnet'),
    ("machine: {kubelet: {extraConfig: {port: 1}}}", "port is reserved by Talos"),
    ("machine: {systemDiskEncryption: {state: {provider: luks2, keys: []}}}", "no encryption keys are defined"),
    ("machine: {systemDiskEncryption: {state: {keys: [{slot: 0}, {slot: 0}]}}}", "slot 0 is used twice"),
    ("machine: {logging: {destinations: [{endpoint: 'http://a', format: text}]}}", "must be a tcp or udp URL"),
    ("machine: {nodeLabels: {a/b/c: d}}", '"a/b/c" has more than one slash'),
    ("machine: {nodeLabels: {a: '-'}}", '"-" must be at most 63 letters'),
    ("machine: {nodeAnnotations: {talos.dev/owned-labels: a}}", "is reserved by Talos"),
    ("machine: {nodeTaints: {a: 'b:Never'}}", 'the effect "Never" of a'),
    ("machine: {features: {hostDNS: {enabled: false}}}", "requires hostDNS.enabled"),
    (
        "machine: {features: {kubernetesTalosAPIAccess: {enabled: true, allowedRoles: [root]}}}",
        '"root" is not a Talos API role',
    ),
    ("machine: {features: {nodeAddressSortAlgorithm: v3}}", "must be v1 or v2"),
    ("machine: {registries: {mirrors: {a: }}}", "machine.registries.mirrors.a is empty"),
    ("persist: false", "persist must be true"),
    ("machine: {network: {interfaces: [{addresses: [10.0.0.1]}]}}", "either interface or deviceSelector"),
    (
        "machine: {network: {interfaces: [{interface: a, addresses: [10.0.0.300]}]}}",
        '"10.0.0.300" is not a valid IP address',
    ),
    ("machine: {network: {interfaces: [{interface: a, vip: {ip: b}}]}}", 'vip.ip "b" is not a valid IP address'),
    ("machine: {network: {interfaces: [{interface: a, routes: [{metric: 1}]}]}}", "neither network nor gateway"),
    ("machine: {network: {interfaces: [{interface: a, bond: {mode: 802.3ad, primary: b}}]}}", "in mode 802.3ad"),
    ("machine: {network: {interfaces: [{interface: a, bond: {mode: fast}}]}}", 'mode "fast" must be one of'),
    ("machine: {network: {interfaces: [{interface: a, bond: {updelay: 5}}]}}", "multiple of miimon"),
    ("machine: {network: {interfaces: [{interface: a, bond: {}, bridge: {}}]}}", "a bond or a bridge, not both"),
    (
        "machine: {network: {interfaces: [{interface: a, wireguard: {privateKey: b}}]}}",
        "must be 32 bytes encoded in base64",
    ),
    ("machine: {network: {kubespan: {enabled: true, mtu: 1000}}}", "mtu must be at least 1280"),
]
WORKER = [
    ("machine: {network: {interfaces: [{interface: a, vip: {ip: 10.0.0.1}}]}}", "allowed only on control plane nodes"),
    ("machine: {ca: {crt: YWJj, key: YWJj}}", "machine.ca.key is not allowed on a worker"),
    ("cluster: {ca: {crt: YWJj, key: YWJj}}", "cluster.ca.key is not allowed on a worker"),
    ("cluster: {etcd: {ca: {crt: YWJj}}}", "cluster.etcd is allowed only on control plane nodes"),
    ("machine: {features: {kubernetesTalosAPIAccess: {enabled: true}}}", "is allowed only on control plane nodes"),
]
DOCUMENTS = [
    ("HostnameConfig", "hostname: ''", "set auto or hostname"),
    ("HostnameConfig", "hostname: " + "a" * 64, "must have 1 to 63 characters"),
    ("Layer2VIPConfig", "name: eth0", "name must be the virtual IP address"),
    ("StaticHostConfig", "name: 10.0.0.1", "hostnames is empty"),
    ("TimeSyncConfig", "ntp: {}\nptp: {}", "both ntp and ptp are set"),
    ("DHCPv4Config", "name: a\nclientIdentifier: duid", "must be set together"),
    ("KubeSpanConfig", "mtu: 1000", "mtu must be at least 1280"),
    ("NetworkRuleConfig", "name: a", "portSelector.ports is empty"),
    ("NetworkRuleConfig", "name: a\nportSelector: {ports: [5-9, 7], protocol: tcp}", "7-7 overlaps 5-9"),
    ("BlackholeRouteConfig", "name: a", "name must be a subnet"),
    ("RoutingRuleConfig", "name: '32766'\ntable: '5'", "not one of 0, 32500, 32766, 32767"),
    ("TCPProbeConfig", "name: a", "endpoint is missing"),
    ("LinkConfig", "name: a\naddresses: [{address: 0.0.0.0/0}]", "must be an IP address"),
    ("BondConfig", "name: a", "links is empty"),
    ("VLANConfig", "name: a\nvlanID: 4095\nparent: b", "vlanID must be from 1 to 4094"),
    ("VRFConfig", "name: a\ntable: main", "table main is reserved"),
    (
        "WireguardConfig",
        f"name: a\nprivateKey: {KEY}\npeers: [{{publicKey: b}}]",
        "publicKey must be 32 bytes encoded in base64",
    ),
    ("LinkAliasConfig", "name: a", "selector.match is missing"),
    ("EthernetConfig", "features: {}", "name is missing"),
    ("VolumeConfig", "name: OTHER", "name must be one of STATE, EPHEMERAL, IMAGECACHE"),
    ("VolumeConfig", "name: STATE\nprovisioning: {minSize: 1GB}", "cannot be set for STATE"),
    ("UserVolumeConfig", "name: a_b\nvolumeType: directory", "only letters, digits and hyphens"),
    ("UserVolumeConfig", "name: a\nprovisioning: {diskSelector: {match: 'disk.size > 5'}, maxSize: 1GB}", "uint > int"),
    (
        "UserVolumeConfig",
        "name: a\nprovisioning: {diskSelector: {match: 'true'}, minSize: 2GB, maxSize: 1GB}",
        "greater",
    ),
    ("RawVolumeConfig", "name: a\nencryption: {provider: luks2}", "encryption: no encryption keys are defined"),
    ("ExistingVolumeConfig", "name: a", "volumeSelector.match is missing"),
    ("ExternalVolumeConfig", "name: a\nfilesystemType: virtiofs", "mount.virtiofs.tag is missing"),
    ("ZswapConfig", "maxPoolPercent: 101", "from 0 to 100"),
    ("RegistryMirrorConfig", "name: a\nendpoints: [{url: 'ftp://a'}]", "must be an http or https URL"),
    ("RegistryAuthConfig", "name: a\nusername: b\nauth: c", "use only one of"),
    ("RegistryTLSConfig", "name: a\nca: b", "ca is not a valid certificate"),
    ("ExtensionServiceConfig", "name: a", "neither configFiles nor environment"),
    ("EnvironmentConfig", "variables: {1a: b}", '"1a" is not a valid environment variable name'),
    ("EventSinkConfig", "endpoint: a", "the form host:port"),
    ("KmsgLogConfig", "name: a\nurl: 'tcp://b'", "with a port"),
    ("OOMConfig", "triggerExpression: '1'", "must return bool"),
    ("WatchdogTimerConfig", "device: /dev/watchdog0\ntimeout: 5s", "at least 10s"),
    ("SideroLinkConfig", "apiUrl: 'http://a'", "must be https or grpc"),
    ("ImageVerificationConfig", "rules: [{image: a}]", "exactly one of skip, deny, keyless, publicKey"),
]


def assert_rejected(text: str, message: str) -> None:
    with pytest.raises(ConfigError) as caught:
        validate(parse_configuration(text, "v1.13.9"))
    assert message in str(caught.value)


@pytest.mark.parametrize(("patch", "message"), CONTROL_PLANE)
def test_invalid_control_plane_config_is_rejected(patch: str, message: str) -> None:
    assert_rejected(generate_text(patch + "\n"), message)


@pytest.mark.parametrize(("patch", "message"), WORKER)
def test_invalid_worker_config_is_rejected(patch: str, message: str) -> None:
    assert_rejected(generate_text(patch + "\n", machine_type="worker"), message)


@pytest.mark.parametrize(("kind", "text", "message"), DOCUMENTS)
def test_invalid_typed_document_is_rejected(kind: str, text: str, message: str) -> None:
    assert_rejected(document(kind, text), message)


@pytest.mark.parametrize(
    ("patch", "kind", "text", "message"),
    [
        (
            "machine: {network: {kubespan: {}}}",
            "KubeSpanConfig",
            "enabled: true",
            "machine.network.kubespan is also set",
        ),
        (
            "machine: {network: {nameservers: [1.1.1.1]}}",
            "ResolverConfig",
            "",
            "machine.network.nameservers is also set",
        ),
        ("machine: {time: {servers: [a]}}", "TimeSyncConfig", "enabled: true", "machine.time.servers is also set"),
    ],
)
def test_v1alpha1_field_conflicts_with_its_document(patch: str, kind: str, text: str, message: str) -> None:
    assert_rejected(generate_text(patch + "\n", document(kind, text)), message)


ALL_INVALID = [
    *(generate_text(patch + "\n") for patch, _ in CONTROL_PLANE),
    *(generate_text(patch + "\n", machine_type="worker") for patch, _ in WORKER),
    *(document(kind, text) for kind, text, _ in DOCUMENTS),
]


@pytest.mark.parametrize("text", ALL_INVALID, ids=range(len(ALL_INVALID)))
def test_every_problem_has_a_valid_schema_path(text: str) -> None:
    with pytest.raises(ConfigError) as caught:
        validate(parse_configuration(text, "v1.13.9"))
    assert all(map(has_valid_path, caught.value.problems))


@pytest.mark.parametrize(
    ("patch", "path"),
    [
        ("persist: false", ("persist",)),
        ("machine: {$patch: delete}", ("machine",)),
        (
            "machine: {network: {interfaces: [{interface: a}, {interface: b, vlans: [{}, {addresses: [x]}]}]}}",
            ("machine", "network", "interfaces", 1, "vlans", 1),
        ),
        (
            "machine: {network: {interfaces: [{interface: a, routes: [{metric: 1}]}]}}",
            ("machine", "network", "interfaces", 0, "routes", 0),
        ),
        ("machine: {registries: {mirrors: {a.b: }}}", ("machine", "registries", "mirrors", "a.b")),
    ],
)
def test_problem_has_the_most_specific_path(patch: str, path: Path) -> None:
    with pytest.raises(ConfigError) as caught:
        validate(parse_configuration(generate_text(patch + "\n")))
    (problem,) = caught.value.problems
    assert problem.path[: len(path)] == path


def test_all_problems_are_reported_together_without_secrets() -> None:
    patch = "machine: {ca: {$patch: delete}, install: {$patch: delete}, token: hush}\npersist: false\n"
    with pytest.raises(ConfigError) as caught:
        validate(generate_and_parse(patch))
    assert len(caught.value.problems) == 4
    assert "hush" not in str(caught.value)


def test_talos_1_14_requires_encryption_at_rest() -> None:
    text = generate_text("cluster: {secretboxEncryptionSecret: {$patch: delete}}")
    validate(parse_configuration(text, "v1.13.9"))
    with pytest.raises(ConfigError, match=r"secretboxEncryptionSecret is required from Talos 1\.14"):
        validate(parse_configuration(text, "v1.14.1"))


def test_warnings_are_returned() -> None:
    patch = "machine: {type: init, install: {extensions: [{image: a}]}}\ncluster: {network: {cni: {name: custom}}}\n"
    assert [str(warning).split(" ")[0] for warning in validate(generate_and_parse(patch))] == [
        "machine.install.extensions",
        "cluster.network.cni.urls",
    ]


def test_container_mode_needs_no_install_section() -> None:
    assert validate(generate_and_parse("machine: {install: {$patch: delete}}\n"), "container") == ()


def test_runtime_validation_rejects_unsupported_kubernetes_version() -> None:
    configuration = generate_and_parse("machine: {kubelet: {image: 'ghcr.io/siderolabs/kubelet:v1.30.0'}}\n")
    assert validate(configuration) == ()
    with pytest.raises(
        ConfigError, match=r"machine.kubelet.image: Talos 1.13 supports Kubernetes 1.31 to 1.36, not 1.30"
    ):
        validate(configuration, at_runtime=True)
    old = parse_configuration(generate_text(talos_version="v1.11"), "v1.11.6")
    assert validate(old, at_runtime=True) == ()


def test_auto_off_without_hostname_depends_on_the_release() -> None:
    text = document("HostnameConfig", "auto: off")
    assert validate(parse_configuration(text, "v1.13.9")) == ()
    with pytest.raises(ConfigError, match="set auto or hostname"):
        validate(parse_configuration(text, "v1.13.0"))


def test_config_text_is_not_mistaken_for_line_or_value() -> None:
    interface = """machine: {network: {interfaces: [{interface: 'line 9: "b"', addresses: [x]}]}}\n"""
    with pytest.raises(ConfigError) as caught:
        validate(generate_and_parse(interface))
    (problem,) = caught.value.problems
    assert (problem.line, problem.value) == (None, "x")
    assert problem.path == ("machine", "network", "interfaces", 0)
    assert str(problem) == 'machine.network line 9: "b": "x" is not a valid IP address'


def test_annotations_may_contain_binary_data() -> None:
    """Talos only counts the bytes of annotations, and accepts any value."""
    validate(generate_and_parse('machine: {nodeAnnotations: {a: !!binary "//8="}, install: {disk: /dev/sda}}'), "metal")
