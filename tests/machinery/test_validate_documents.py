"""What a machine of Talos 1.14 refuses of the documents for Kubernetes and the cluster, alone and together."""

import re

import pytest
import yaml

from talos_stacks.machinery import ConfigError, parse_configuration, validate
from tests.machinery.texts import has_place

RELEASE = "v1.14.1"
PEM = "-----BEGIN CERTIFICATE-----\nYWJj\n-----END CERTIFICATE-----\n"
BASE = """\
machine: {type: controlplane, ca: {crt: YWJj, key: YWJj}}
cluster: {}
"""
SUBNETS = "{podSubnets: [10.244.0.0/16], serviceSubnets: [10.96.0.0/12]}"

VALID = [
    ("DiscoveryIdentityConfig", "{clusterID: a, clusterSecret: OJ34O6J1z4ZZB+t16c+vYrzIrKddxyU3Z2eLhwYzqE8=}"),
    ("KubeAPIServerConfig", "{image: a, extraArgs: {audit-log-maxage: 5}, resources: {limits: {cpu: 1}}}"),
    ("KubeAdmissionControlConfig", "{name: a}"),
    ("KubeAuthorizerConfig", "{name: a, type: Webhook, webhook: {timeout: 3s}}"),
    ("KubeClusterConfig", "{clusterName: a, endpoint: 'https://a:6443'}"),
    ("KubeControllerManagerConfig", "{enabled: false}"),
    ("KubeEtcdEncryptionConfig", "{config: {resources: []}}"),
    ("KubeExternalManifestConfig", "{name: a, url: 'https://a'}"),
    ("KubeFlannelCNIConfig", "{backendType: vxlan}"),
    ("KubeInlineManifestConfig", "{name: a.b}"),
    ("KubeNetworkConfig", SUBNETS),
    ("KubeNetworkConfig", "{podSubnets: [10.244.0.0/16, 'fd00::/48'], serviceSubnets: [10.96.0.0/12, 'fd01::/108']}"),
    (
        "KubeNodeConfig",
        "{skipNodeRegistration: true, taints: {a: 'b:NoSchedule'}, nodeIP: {validSubnets: ['!10.0.0.1']}}",
    ),
    ("KubePrismConfig", "{port: 7445}"),
    ("KubeProxyConfig", "{enabled: false, mode: fast}"),
    ("KubeSchedulerConfig", "{image: a}"),
    ("KubeStaticPodConfig", "{name: a, pod: {kind: Pod}}"),
    ("KubeTalosAPIAccessConfig", "{allowedRoles: ['os:image:verifier']}"),
    ("KubeletConfig", "{image: a, config: {maxPods: 5}}"),
]
INVALID = [
    ("DiscoveryIdentityConfig", "{clusterID: a, clusterSecret: YWJj}", "clusterSecret is not base64 of 32 bytes"),
    (
        "DiscoveryServiceConfig",
        "{name: a, endpoint: 'ftp://a'}",
        "endpoint must be an http, https or grpc URL with a host",
    ),
    ("KubeAPIServerCAConfig", "{acceptedCAs: [a]}", "acceptedCAs[0] holds nothing in PEM form"),
    (
        "KubeAPIServerCAConfig",
        "{issuingCA: {cert: a}}",
        "issuingCA.cert is no certificate: its PEM header must be CERTIFICATE",
    ),
    ("KubeAPIServerConfig", "{extraArgs: {}}", "image is missing"),
    (
        "KubeAPIServerConfig",
        "{image: a, extraArgs: {oidc-client-id: a}}",
        "extraArgs: oidc-client-id is for a KubeAuthenticationConfig document to say",
    ),
    (
        "KubeAPIServerConfig",
        "{image: a, extraArgs: {authorization-mode: a}}",
        "extraArgs: authorization-mode is for a KubeAuthorizerConfig document to say",
    ),
    ("KubeAdmissionControlConfig", "{configuration: {a: b}}", "name is missing"),
    ("KubeAggregatorCAConfig", "{acceptedCAs: []}", "issuingCA is missing"),
    ("KubeAuthorizerConfig", "{name: a, type: b}", 'type "b" is none of Node, RBAC, Webhook'),
    ("KubeAuthorizerConfig", "{name: a, type: Webhook}", "webhook is missing"),
    ("KubeClusterConfig", "{clusterName: a}", "endpoint is wrong: it has no host"),
    (
        "KubeControllerManagerConfig",
        "{image: a, resources: {limits: {disk: 1}}}",
        'resources.limits: "disk" is neither memory nor cpu',
    ),
    ("KubeEtcdEncryptionConfig", "{config: {}}", "config is missing"),
    ("KubeExternalManifestConfig", "{name: a, url: 'file:///a'}", "url must be an http or https URL"),
    ("KubeFlannelCNIConfig", "{backendPort: 1}", "backendType is missing"),
    ("KubeInlineManifestConfig", "{name: A}", 'name "A" must be a name of lower-case letters, digits, - and .'),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16]}",
        "serviceSubnets must be one subnet, or one of IPv4 and one of IPv6",
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.1.0.0/8], serviceSubnets: [10.0.0.0/12]}",
        'podSubnets: "10.1.0.0/8" is no subnet',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/26], serviceSubnets: [10.0.0.0/12]}",
        'podSubnets: "10.0.0.0/26" must be from /8 to /24, of which each node gets a /24',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16], serviceSubnets: [10.0.0.0/8]}",
        'serviceSubnets: "10.0.0.0/8" is too large: /12 is the largest',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16], serviceSubnets: [10.0.0.0/29]}",
        'serviceSubnets: "10.0.0.0/29" is too small: /28 is the smallest',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16], serviceSubnets: [10.0.0.0/12], nodeCIDRMaskSizeIPv4: 33}",
        "nodeCIDRMaskSizeIPv4 must be from 1 to 32",
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16, 'fd00::/48'], serviceSubnets: [10.0.0.0/12]}",
        "serviceSubnets must be as many as podSubnets",
    ),
    ("KubeNodeConfig", "{skipNodeRegistration: true, labels: {a/b/c: d}}", 'labels: "a/b/c" has more than one slash'),
    (
        "KubeNodeConfig",
        "{skipNodeRegistration: true, taints: {a: Never}}",
        'taints: the effect "Never" of a is none of NoSchedule, PreferNoSchedule, NoExecute',
    ),
    ("KubePrismConfig", "{port: 65536}", "port must be from 1 to 65535"),
    ("KubeProxyConfig", "{image: a, mode: fast}", 'mode "fast" is none of nftables, iptables, ipvs'),
    ("KubeSchedulerConfig", "{config: {a: b}}", "image is missing"),
    ("KubeServiceAccountConfig", "{issuer: {issuerURL: 'https://a'}}", "issuer.privateKey is no private key for Talos"),
    ("KubeStaticPodConfig", "{name: a}", "pod is missing"),
    ("KubeTalosAPIAccessConfig", "{allowedRoles: [root]}", 'allowedRoles: "root" is no role'),
    ("KubeletConfig", "{image: a, config: {port: 1}}", "config: port is Talos's own"),
]
CONFLICTS = [
    ("CRIBaseRuntimeSpecConfig", "machine.baseRuntimeSpecOverrides", "{a: b}"),
    ("DiscoveryIdentityConfig", "cluster.secret", "a"),
    ("DiscoveryServiceConfig", "cluster.discovery", "{}"),
    ("ImageCacheConfig", "machine.features.imageCache", "{}"),
    ("KubeAPIServerCAConfig", "cluster.ca", "{crt: YWJj}"),
    ("KubeAPIServerConfig", "cluster.apiServer", "{}"),
    ("KubeAdmissionControlConfig", "cluster.apiServer.admissionControl", "[{name: a}]"),
    ("KubeAggregatorCAConfig", "cluster.aggregatorCA", "{crt: YWJj}"),
    ("KubeAuditPolicyConfig", "cluster.apiServer.auditPolicy", "{a: b}"),
    ("KubeClusterConfig", "cluster.clusterName", "a"),
    ("KubeClusterConfig", "cluster.controlPlane.endpoint", "https://a"),
    ("KubeControllerManagerConfig", "machine.controlPlane.controllerManager", "{}"),
    ("KubeCoreDNSConfig", "cluster.coreDNS", "{}"),
    ("KubeCredentialProviderConfig", "machine.kubelet", "{}"),
    ("KubeEtcdEncryptionConfig", "cluster.secretboxEncryptionSecret", "a"),
    ("KubeFlannelCNIConfig", "cluster.network", "{}"),
    ("KubeNetworkConfig", "cluster.network", "{}"),
    ("KubeNodeConfig", "cluster.allowSchedulingOnControlPlanes", "false"),
    ("KubeNodeConfig", "machine.nodeLabels", "{}"),
    ("KubePrismConfig", "machine.features.kubePrism", "{}"),
    ("KubeProxyConfig", "cluster.proxy", "{}"),
    ("KubeSchedulerConfig", "cluster.scheduler", "{}"),
    ("KubeServiceAccountConfig", "cluster.serviceAccount", "{key: YWJj}"),
    ("KubeTalosAPIAccessConfig", "machine.features.kubernetesTalosAPIAccess", "{}"),
    ("KubeletConfig", "machine.kubelet", "{}"),
    ("UnattendedInstallConfig", "machine.install", "{disk: /dev/sda}"),
]
WHOLE = [
    (
        "---\napiVersion: v1alpha1\nkind: KubeProxyConfig\nimage: a\n",
        "worker",
        "KubeProxyConfig: it is for control planes only",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeAPIServerCAConfig\n",
        "worker",
        "a KubeClusterConfig is needed, with the cluster's name and endpoint",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeAPIServerCAConfig\n"
        "---\napiVersion: v1alpha1\nkind: KubeClusterConfig\nclusterName: a\nendpoint: https://a\n",
        "controlplane",
        "cluster.secretboxEncryptionSecret is needed from Talos 1.14 on, to encrypt Secrets at rest",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: DiscoveryServiceConfig\nname: a\nendpoint: https://a\n",
        "worker",
        "DiscoveryServiceConfig/a: it needs a DiscoveryIdentityConfig",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n",
        "worker",
        "KubeSpan needs a DiscoveryServiceConfig",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ResolverConfig\n"
        "nameservers: [{address: 1.1.1.1, protocol: DoT, tlsServerName: a}]\n",
        "worker",
        "ResolverConfig: hostDNS.enabled is needed for nameservers with a protocol",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ContainerConfig\nname: a\nimage: a/a:a\ndependsOn: {containers: [b]}\n",
        "worker",
        'ContainerConfig/a: dependsOn.containers: "b" is no container',
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ContainerConfig\nname: a\nimage: a/a:a\ndependsOn: {containers: [a]}\n",
        "worker",
        "ContainerConfig/a: containers wait for one another: a -> a",
    ),
]


def document(kind: str, text: str) -> str:
    return yaml.safe_dump({"apiVersion": "v1alpha1", "kind": kind, **yaml.safe_load(text)})


def messages(text: str, mode: str = "cloud") -> list[str]:
    try:
        validate(parse_configuration(text, RELEASE), mode)
    except ConfigError as error:
        assert all(map(has_place, error.problems))
        return [str(problem) for problem in error.problems]
    return []


@pytest.mark.parametrize(("kind", "text"), VALID)
def test_a_document_is_taken(kind: str, text: str) -> None:
    assert messages(f"{BASE}---\n{document(kind, text)}") == []


@pytest.mark.parametrize(("kind", "text", "message"), INVALID)
def test_a_document_is_refused(kind: str, text: str, message: str) -> None:
    found = messages(f"{BASE}---\n{document(kind, text)}")
    assert any(re.match(rf"{kind}(/\w+)?: {re.escape(message)}", each) for each in found), found


@pytest.mark.parametrize(("kind", "place", "value"), CONFLICTS)
def test_the_old_place_is_to_be_taken_out(kind: str, place: str, value: str) -> None:
    for key in reversed(place.split(".")):
        value = f"{{{key}: {value}}}"
    found = messages(f"{yaml.safe_dump(yaml.safe_load(value))}---\n{document(kind, '{}')}")
    assert f"{kind}: {place} is set too: take it out" in found


@pytest.mark.parametrize(("text", "machine_type", "message"), WHOLE)
def test_what_documents_need_of_one_another(text: str, machine_type: str, message: str) -> None:
    assert message in messages(BASE.replace("controlplane", machine_type).replace(", key: YWJj", "") + text)


def test_a_container_needs_the_hosts_dns() -> None:
    dns = document("ResolverConfig", "{hostDNS: {enabled: true, forwardKubeDNSToHost: true}}")
    assert messages(BASE, "container") == [
        "ResolverConfig: hostDNS needs enabled and forwardKubeDNSToHost in a container"
    ]
    assert messages(f"{BASE}---\n{dns}", "container") == []


def test_what_may_not_be_meant_is_warned_of() -> None:
    documents = [
        document("KubeNodeConfig", "{labels: {a: b}}"),
        document("KubeProxyConfig", "{image: a, mode: ipvs, extraArgs: {v: 5}}"),
        document("KubeTalosAPIAccessConfig", "{}"),
        document("KubeAuthorizerConfig", "{name: a, type: Node, webhook: {a: b}}"),
    ]
    base = BASE.replace("machine: {", "machine: {files: [{path: /a, op: create}], ")
    assert [str(each) for each in validate(parse_configuration("---\n".join([base, *documents]), RELEASE))] == [
        "machine.files is deprecated: use documents",
        'KubeProxyConfig: mode "ipvs" should be nftables',
        "KubeProxyConfig: extraArgs may do nothing: use config",
        "KubeTalosAPIAccessConfig: allowedRoles is empty, so that nobody has access",
        "KubeAuthorizerConfig/a: webhook is for the type Webhook only",
        "KubeNodeConfig: labels should have node-role.kubernetes.io/control-plane on a control plane",
    ]


def test_a_running_machine_looks_at_the_images_of_documents() -> None:
    documents = [document("KubeletConfig", "{image: 'a:v1.31.0'}"), document("KubeSchedulerConfig", "{enabled: false}")]
    configuration = parse_configuration("---\n".join([BASE, *documents]), RELEASE)
    assert validate(configuration) == ()
    with pytest.raises(ConfigError, match=r"^KubeletConfig: image: Talos 1.14 runs Kubernetes 1.32 to 1.37, not 1.31$"):
        validate(configuration, at_runtime=True)


def test_nothing_in_a_list_or_a_map_is_refused_from_talos_1_14_on() -> None:
    text = "machine: {registries: {mirrors: {a: }}, disks: [~]}\n"
    parse_configuration(text, "v1.13.9")
    with pytest.raises(ConfigError, match=r"machine\.registries\.mirrors\.a is empty; .* machine\.disks\[0\] is empty"):
        parse_configuration(text, RELEASE)
