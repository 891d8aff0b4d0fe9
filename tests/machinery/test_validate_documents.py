"""Talos 1.14 validation of the Kubernetes and cluster documents, individually and in combination."""

import re

import pytest
import yaml

from talos_stacks.machinery import ConfigError, parse_configuration, validate
from tests.machinery.texts import has_valid_path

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
    (
        "DiscoveryIdentityConfig",
        "{clusterID: a, clusterSecret: YWJj}",
        "clusterSecret must be 32 bytes encoded in base64",
    ),
    (
        "DiscoveryServiceConfig",
        "{name: a, endpoint: 'ftp://a'}",
        "endpoint must be an http, https or grpc URL with a host",
    ),
    ("KubeAPIServerCAConfig", "{acceptedCAs: [a]}", "acceptedCAs[0] contains no PEM data"),
    (
        "KubeAPIServerCAConfig",
        "{issuingCA: {cert: a}}",
        "issuingCA.cert is not a valid certificate: its PEM header must be CERTIFICATE",
    ),
    ("KubeAPIServerConfig", "{extraArgs: {}}", "image is missing"),
    (
        "KubeAPIServerConfig",
        "{image: a, extraArgs: {oidc-client-id: a}}",
        "extraArgs: oidc-client-id must be configured in a KubeAuthenticationConfig document",
    ),
    (
        "KubeAPIServerConfig",
        "{image: a, extraArgs: {authorization-mode: a}}",
        "extraArgs: authorization-mode must be configured in a KubeAuthorizerConfig document",
    ),
    ("KubeAdmissionControlConfig", "{configuration: {a: b}}", "name is missing"),
    ("KubeAggregatorCAConfig", "{acceptedCAs: []}", "issuingCA is missing"),
    ("KubeAuthorizerConfig", "{name: a, type: b}", 'type "b" must be one of Node, RBAC, Webhook'),
    ("KubeAuthorizerConfig", "{name: a, type: Webhook}", "webhook is missing"),
    ("KubeClusterConfig", "{clusterName: a}", "endpoint is invalid: it has no host"),
    (
        "KubeControllerManagerConfig",
        "{image: a, resources: {limits: {disk: 1}}}",
        'resources.limits: "disk" must be memory or cpu',
    ),
    ("KubeEtcdEncryptionConfig", "{config: {}}", "config is missing"),
    ("KubeExternalManifestConfig", "{name: a, url: 'file:///a'}", "url must be an http or https URL"),
    ("KubeFlannelCNIConfig", "{backendPort: 1}", "backendType is missing"),
    (
        "KubeInlineManifestConfig",
        "{name: A}",
        'name "A" must be a DNS subdomain name: lowercase letters, digits, - and .',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/16]}",
        "serviceSubnets must have one subnet, or one IPv4 and one IPv6 subnet",
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.1.0.0/8], serviceSubnets: [10.0.0.0/12]}",
        'podSubnets: "10.1.0.0/8" is not a valid subnet',
    ),
    (
        "KubeNetworkConfig",
        "{podSubnets: [10.0.0.0/26], serviceSubnets: [10.0.0.0/12]}",
        'podSubnets: "10.0.0.0/26" must be from /8 to /24, because each node gets a /24',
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
        "serviceSubnets must have as many entries as podSubnets",
    ),
    ("KubeNodeConfig", "{skipNodeRegistration: true, labels: {a/b/c: d}}", 'labels: "a/b/c" has more than one slash'),
    (
        "KubeNodeConfig",
        "{skipNodeRegistration: true, taints: {a: Never}}",
        'taints: the effect "Never" of a must be one of NoSchedule, PreferNoSchedule, NoExecute',
    ),
    ("KubePrismConfig", "{port: 65536}", "port must be from 1 to 65535"),
    ("KubeProxyConfig", "{image: a, mode: fast}", 'mode "fast" must be one of nftables, iptables, ipvs'),
    ("KubeSchedulerConfig", "{config: {a: b}}", "image is missing"),
    (
        "KubeServiceAccountConfig",
        "{issuer: {issuerURL: 'https://a'}}",
        "issuer.privateKey is not a valid Talos private key",
    ),
    ("KubeStaticPodConfig", "{name: a}", "pod is missing"),
    ("KubeTalosAPIAccessConfig", "{allowedRoles: [root]}", 'allowedRoles: "root" is not a Talos API role'),
    ("KubeletConfig", "{image: a, config: {port: 1}}", "config: port is reserved by Talos"),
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
CROSS_DOCUMENT = [
    (
        "---\napiVersion: v1alpha1\nkind: KubeProxyConfig\nimage: a\n",
        "worker",
        "KubeProxyConfig: this document is allowed only on control plane nodes",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeAPIServerCAConfig\n",
        "worker",
        "a KubeClusterConfig is required, with the cluster's name and endpoint",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeAPIServerCAConfig\n"
        "---\napiVersion: v1alpha1\nkind: KubeClusterConfig\nclusterName: a\nendpoint: https://a\n",
        "controlplane",
        "cluster.secretboxEncryptionSecret is required from Talos 1.14, to encrypt Secrets at rest",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: DiscoveryServiceConfig\nname: a\nendpoint: https://a\n",
        "worker",
        "DiscoveryServiceConfig/a: a DiscoveryIdentityConfig is required",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: KubeSpanConfig\nenabled: true\n",
        "worker",
        "KubeSpan requires a DiscoveryServiceConfig",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ResolverConfig\n"
        "nameservers: [{address: 1.1.1.1, protocol: DoT, tlsServerName: a}]\n",
        "worker",
        "ResolverConfig: hostDNS.enabled is required for nameservers with a protocol",
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ContainerConfig\nname: a\nimage: a/a:a\ndependsOn: {containers: [b]}\n",
        "worker",
        'ContainerConfig/a: dependsOn.containers: "b" is not a defined container',
    ),
    (
        "---\napiVersion: v1alpha1\nkind: ContainerConfig\nname: a\nimage: a/a:a\ndependsOn: {containers: [a]}\n",
        "worker",
        "ContainerConfig/a: the containers have a dependency cycle: a -> a",
    ),
]


def document(kind: str, text: str) -> str:
    return yaml.safe_dump({"apiVersion": "v1alpha1", "kind": kind, **yaml.safe_load(text)})


def messages(text: str, mode: str = "cloud") -> list[str]:
    try:
        validate(parse_configuration(text, RELEASE), mode)
    except ConfigError as error:
        assert all(map(has_valid_path, error.problems))
        return [str(problem) for problem in error.problems]
    return []


@pytest.mark.parametrize(("kind", "text"), VALID)
def test_valid_document_is_accepted(kind: str, text: str) -> None:
    assert messages(f"{BASE}---\n{document(kind, text)}") == []


@pytest.mark.parametrize(("kind", "text", "message"), INVALID)
def test_invalid_document_is_rejected(kind: str, text: str, message: str) -> None:
    errors = messages(f"{BASE}---\n{document(kind, text)}")
    assert any(re.match(rf"{kind}(/\w+)?: {re.escape(message)}", error) for error in errors), errors


@pytest.mark.parametrize(("kind", "field", "value"), CONFLICTS)
def test_conflicting_v1alpha1_field_must_be_removed(kind: str, field: str, value: str) -> None:
    for key in reversed(field.split(".")):
        value = f"{{{key}: {value}}}"
    errors = messages(f"{yaml.safe_dump(yaml.safe_load(value))}---\n{document(kind, '{}')}")
    assert f"{kind}: {field} is also set; remove it" in errors


@pytest.mark.parametrize(("text", "machine_type", "message"), CROSS_DOCUMENT)
def test_dependencies_between_documents_are_enforced(text: str, machine_type: str, message: str) -> None:
    assert message in messages(BASE.replace("controlplane", machine_type).replace(", key: YWJj", "") + text)


def test_container_mode_requires_host_dns() -> None:
    dns = document("ResolverConfig", "{hostDNS: {enabled: true, forwardKubeDNSToHost: true}}")
    assert messages(BASE, "container") == [
        "ResolverConfig: hostDNS requires enabled and forwardKubeDNSToHost in container mode"
    ]
    assert messages(f"{BASE}---\n{dns}", "container") == []


def test_likely_mistakes_produce_warnings() -> None:
    documents = [
        document("KubeNodeConfig", "{labels: {a: b}}"),
        document("KubeProxyConfig", "{image: a, mode: ipvs, extraArgs: {v: 5}}"),
        document("KubeTalosAPIAccessConfig", "{}"),
        document("KubeAuthorizerConfig", "{name: a, type: Node, webhook: {a: b}}"),
    ]
    base = BASE.replace("machine: {", "machine: {files: [{path: /a, op: create}], ")
    assert [str(warning) for warning in validate(parse_configuration("---\n".join([base, *documents]), RELEASE))] == [
        "machine.files is deprecated; use documents",
        'KubeProxyConfig: mode "ipvs" should be nftables',
        "KubeProxyConfig: extraArgs may have no effect; use config",
        "KubeTalosAPIAccessConfig: allowedRoles is empty, so no access is granted",
        "KubeAuthorizerConfig/a: webhook applies only to the Webhook type",
        "KubeNodeConfig: labels should have node-role.kubernetes.io/control-plane on a control plane",
    ]


def test_runtime_validation_checks_images_in_documents() -> None:
    documents = [document("KubeletConfig", "{image: 'a:v1.31.0'}"), document("KubeSchedulerConfig", "{enabled: false}")]
    configuration = parse_configuration("---\n".join([BASE, *documents]), RELEASE)
    assert validate(configuration) == ()
    with pytest.raises(
        ConfigError, match=r"^KubeletConfig: image: Talos 1.14 supports Kubernetes 1.32 to 1.37, not 1.31$"
    ):
        validate(configuration, at_runtime=True)


def test_talos_1_14_rejects_null_list_and_map_items() -> None:
    text = "machine: {registries: {mirrors: {a: }}, disks: [~]}\n"
    parse_configuration(text, "v1.13.9")
    with pytest.raises(ConfigError, match=r"machine\.registries\.mirrors\.a is empty; .* machine\.disks\[0\] is empty"):
        parse_configuration(text, RELEASE)
