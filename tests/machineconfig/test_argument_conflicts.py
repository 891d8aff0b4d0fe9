"""A setting that is valid alone is checked against what the node's Talos version adds."""

import pytest

from tests.machineconfig.queries import document, findings_of
from tests.machineconfig.stacks import IN_FIELDS, TALOS_NETWORK, raw
from tests.versions import DEFAULT

V1_10 = {"talos": "v1.10.9", "kubernetes": "v1.31.9", "contract": "v1.10"}
V1_13 = {"talos": "v1.13.9", "kubernetes": "v1.33.4", "contract": "v1.13"}
V1_14 = V1_13 | {"talos": "v1.14.2"}
DOCUMENTS = V1_14 | {"contract": "v1.14"}
MASK = "node-cidr-mask-size: '23'"
CIPHERS = "cipher-suites: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
BY_PRIORITY = "shutdownGracePeriodByPodPriority: [{priority: 0, shutdownGracePeriodSeconds: 5}]"
NOT_ANONYMOUS = document("KubeAuthenticationConfig", "configuration: {anonymous: {enabled: false}}")
MIRRORS = """content: '[plugins."io.containerd.cri.v1.images".registry.mirrors."a.example"]'"""


def arguments(section: str, text: str) -> str:
    return f"cluster: {{{section}: {{extraArgs: {{{text}}}}}}}\n"


def kubelet(config: str) -> str:
    return f"machine: {{kubelet: {{extraConfig: {{{config}}}}}}}\n"


@pytest.mark.parametrize(
    ("versions", "patch", "expected"),
    [
        (
            V1_14,
            arguments("controllerManager", MASK),
            "which Talos v1.14.2 sets; rename it to node-cidr-mask-size-ipv4",
        ),
        (DOCUMENTS, document("KubeControllerManagerConfig", f"extraArgs: {{{MASK}}}"), "j2:4 (cp1): kube-controller"),
        (V1_13, arguments("controllerManager", "cluster-signing-kubelet-serving-cert-file: /usr/a"), "signing-cert"),
        (V1_14, arguments("etcd", CIPHERS), "etcd will not start: cipher-suites conflicts with tls-min-version=TLS1.3"),
        (V1_13, arguments("etcd", CIPHERS), "cipher-suites conflicts with the variable ETCD_CIPHER_SUITES"),
        (V1_10, arguments("etcd", CIPHERS), "ETCD_CIPHER_SUITES"),
        (V1_14, arguments("etcd", "tls-max-version: TLS1.2"), "tls-min-version=TLS1.3"),
        (V1_14, arguments("etcd", "listen-metrics-urls: 'http://0.0.0.0:2383'"), "a listener on port 2383"),
        (V1_13, arguments("etcd", "feature-gates: InitialCorruptCheck=true"), "experimental-initial-corrupt-check"),
        (V1_13, arguments("etcd", "watch-progress-notify-interval: 1s"), "experimental-watch-progress"),
        (V1_13, arguments("etcd", "config-file: /var/a"), "all of its arguments"),
        (V1_13, arguments("apiServer", "disable-admission-plugins: 'Priority,NodeRestriction'"), "=NodeRestriction"),
        (V1_13, arguments("apiServer", "admission-control: AlwaysPullImages"), "enable-admission-plugins"),
        (V1_13, arguments("apiServer", "service-account-signing-endpoint: '@a'"), "signing-key-file"),
        (V1_13, arguments("apiServer", "authorization-webhook-config-file: /usr/a"), "add authorization-mode: Webhook"),
        (V1_10, arguments("apiServer", "feature-gates: StructuredAuthorizationConfiguration=false"), "tion-config"),
        (
            DOCUMENTS,
            document("KubeAPIServerConfig", "extraArgs: {feature-gates: AnonymousAuthConfigurableEndpoints=false}"),
            "authentication-config",
        ),
        (DOCUMENTS, document("KubeAuthenticationConfig", "$patch: delete"), "keep that document"),
        (DOCUMENTS, document("KubeProxyConfig", "extraArgs: {config: /a}"), "its own config file"),
        (V1_13, kubelet("shutdownGracePeriod: 0s"), "shutdownGracePeriodCriticalPods: 10s, which"),
        (V1_13, kubelet("shutdownGracePeriodCriticalPods: 1m"), "shutdownGracePeriod: 30s, which"),
        (V1_13, kubelet(BY_PRIORITY), "to 0s"),
        (V1_13, kubelet("featureGates: {GracefulNodeShutdown: false}"), "GracefulNodeShutdown=false"),
        (
            V1_13,
            "machine: {sysctls: {vm.overcommit_memory: '2'}}",
            'protectKernelDefaults, which Talos v1.13.9 sets; use "1"',
        ),
        (DOCUMENTS, document("CRICustomizationConfig", f"name: a\n{MIRRORS}"), "registry.config_path"),
    ],
)
def test_conflict_is_rejected(tmp_path, versions, patch, expected):
    (error,) = findings_of(tmp_path, patch, versions=versions, **TALOS_NETWORK)
    assert error.startswith("error: ") and expected in error and error.endswith("[argument-conflict]")


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (V1_13, arguments("controllerManager", MASK)),
        (V1_14, arguments("controllerManager", f"{MASK}, allocate-node-cidrs: 'false'")),
        (V1_14, arguments("controllerManager", "node-cidr-mask-size-ipv4: '23'")),
        (V1_13, arguments("etcd", "listen-metrics-urls: 'http://0.0.0.0:2383'")),
        (V1_13, arguments("etcd", "listen-metrics-urls: 'http://{{ node.address }}:2381,http://172.31.0.9:2381'")),
        (V1_14, arguments("apiServer", f"tls-{CIPHERS}")),
        (V1_13, arguments("apiServer", "authorization-webhook-config-file: /usr/a, authorization-mode: Webhook")),
        (V1_13, kubelet(f"{BY_PRIORITY}, shutdownGracePeriod: 0s, shutdownGracePeriodCriticalPods: 0s")),
        (V1_13, kubelet("shutdownGracePeriod: 2m")),
        (DOCUMENTS, NOT_ANONYMOUS + document("KubeAPIServerConfig", "startupProbes: false")),
        (V1_13, "machine: {sysctls: {kernel.panic: '5'}, kubelet: {extraArgs: {protect-kernel-defaults: 'false'}}}"),
    ],
)
def test_setting_without_a_conflict_has_no_finding(tmp_path, versions, patch):
    assert findings_of(tmp_path, patch, versions=versions) == []


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (IN_FIELDS, arguments("apiServer", "authorization-mode: 'Node,Webhook,RBAC'")),
        (DEFAULT, document("KubeSchedulerConfig", "extraArgs: {kube-api-qps: '9'}")),
    ],
)
def test_overridden_argument_is_a_warning(tmp_path, versions, patch):
    (warning,) = findings_of(tmp_path, patch, versions=versions)
    assert warning.startswith("warning: ") and warning.endswith("[overridden-argument]")


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (V1_13, arguments("controllerManager", "bind-address: 192.168.1.121")),
        (V1_13, arguments("scheduler", "bind-address: 0.0.0.0, secure-port: '10260'")),
        (V1_13, kubelet("healthzPort: 0")),
        (DOCUMENTS, NOT_ANONYMOUS),
        (DOCUMENTS, NOT_ANONYMOUS.replace("false", "true, conditions: [{path: /healthz}]")),
    ],
)
def test_setting_that_defeats_a_health_probe_is_rejected(tmp_path, versions, patch):
    (error,) = findings_of(tmp_path, patch, versions=versions)
    assert error.startswith("error: ") and error.endswith("[health-probe]")


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (V1_13, arguments("etcd", "listen-metrics-urls: 'http://127.0.0.1:2381,http://192.168.1.122:2381'")),
        (V1_13, arguments("apiServer", "bind-address: 192.168.1.122")),
        (DOCUMENTS, document("KubeAPIServerConfig", "extraArgs: {bind-address: 192.168.1.122}")),
    ],
)
def test_listener_on_the_address_of_another_node_is_rejected(tmp_path, versions, patch):
    findings = findings_of(tmp_path, patch, versions=versions, nodes=raw()["nodes"])
    (error,) = [line for line in findings if line.endswith("[listen-address]")]
    assert error.startswith("error: ") and "has the address of w1" in error


def test_node_mask_of_the_network_document_counts(tmp_path):
    patch = document("KubeNetworkConfig", "nodeCIDRMaskSizeIPv4: 25")
    assert findings_of(tmp_path, patch, versions=DOCUMENTS, network__podSubnets=["10.244.0.0/25"]) == []


@pytest.mark.parametrize(("name", "kind"), [("node", "Node"), ("rbac", "RBAC")])
def test_authorizer_that_talos_no_longer_adds_can_be_moved_but_not_deleted(tmp_path, name, kind):
    deletion = document("KubeAuthorizerConfig", f"name: {name}\n$patch: delete")
    (error,) = findings_of(tmp_path, deletion)
    assert f"the API server has no {kind} authorizer" in error and error.endswith("[authorization]")
    assert findings_of(tmp_path, deletion + document("KubeAuthorizerConfig", f"name: last\ntype: {kind}")) == []


def test_config_file_of_kube_proxy_may_repeat_the_pod_subnets(tmp_path):
    patch = document("KubeProxyConfig", "config: {clusterCIDR: %s}")
    assert findings_of(tmp_path, patch % "10.244.0.0/16", **TALOS_NETWORK) == []
    (error,) = findings_of(tmp_path, patch % "10.0.0.0/8", **TALOS_NETWORK)
    assert "KubeProxyConfig:config.clusterCIDR is 10.0.0.0/8, but the stack file specifies 10.244.0.0/16" in error
