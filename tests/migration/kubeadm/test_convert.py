import json
from collections.abc import Iterable
from typing import Any

import pytest

from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS, SUPPORT
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.conversion_report import ReportLine
from talos_stacks.migration.kubeadm.convert import convert
from talos_stacks.migration.kubeadm.objects import read_texts
from tests.migration.kubeadm.clusters import arguments, configuration, converted
from tests.migration.kubeadm.conversions import CONTROL_PLANES, NODES, at, patch

OVERLAP = "patches/controlplane/70-corp-overlap.yaml.j2"


@pytest.mark.parametrize(
    ("changes", "refused"),
    [
        (
            {"controlPlaneEndpoint": None},
            "controlPlaneEndpoint: is missing, so clients use a single control plane node that will be removed; set it"
            " to a load balancer or DNS name, then renew the certificates and kubeconfigs",
        ),
        (
            {"networking__podSubnet": ""},
            "networking.podSubnet: is missing, but Talos needs it to allocate a pod CIDR to each Node; set it to the"
            " CNI's pod network in the ClusterConfiguration and the controller manager's manifests",
        ),
        (
            {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}},
            "etcd.external: https://10.0.0.5:2379 is an external etcd, but Talos can join only a stacked etcd; move"
            " etcd onto the control plane nodes first, or restore a snapshot of it in a new cluster",
        ),
        (
            {"kubernetesVersion": "stable-1.33"},
            "kubernetesVersion: stable-1.33 is not a version; set the running version, or also pass the API server's"
            " manifest, whose image tag has the version",
        ),
        (
            {"kubernetesVersion": "v1.29.3"},
            f"kubernetesVersion: v1.29.3 is not supported by Talos {MIGRATION_TALOS}, which runs"
            f" {SUPPORT[MIGRATION_TALOS.contract].kubernetes_range}; upgrade with"
            " kubeadm first, or choose another version with --talos",
        ),
        (
            {"apiServer__extraArgs": arguments(tls_cert_file="/etc/kubernetes/own.crt")},
            "apiServer.extraArgs.tls-cert-file: /etc/kubernetes/own.crt overrides --tls-cert-file, which Talos sets"
            " itself, so kube-apiserver would not start; remove the flag from the cluster first, or waive this to use"
            " Talos's value [apiServer.tls-cert-file]",
        ),
        (
            {"apiServer__extraArgs": arguments(oidc_ca_file="/etc/kubernetes/sso.crt")},
            "apiServer.extraArgs.oidc-ca-file: /etc/kubernetes/sso.crt is a host path that does not exist on Talos;"
            " add the file, its mount and this flag in your own patch"
            " (docs/how-to/migrate-from-kubeadm.md#files-that-flags-name), then waive this"
            " [apiServer.oidc-ca-file]",
        ),
        (
            {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml")},
            "apiServer.extraArgs.encryption-provider-config: /etc/kubernetes/encryption.yaml refers to a file of kind"
            " EncryptionConfiguration, which was not provided; pass that file too",
        ),
        (
            {"scheduler__extraVolumes": [{"name": "policy", "hostPath": "/etc/policy", "mountPath": "/etc/policy"}]},
            "scheduler.extraVolumes[0]: /etc/policy is mounted as policy but does not exist on Talos; add and mount"
            " the file in your own patch (machine.files, under /var), then waive this"
            " [scheduler.extraVolumes.policy]",
        ),
        (
            {"apiServer__extraEnvs": [{"name": "HOST", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}]},
            "apiServer.extraEnvs[0]: HOST uses valueFrom, which Talos does not support; set a literal value, or waive"
            " this to drop the variable [apiServer.extraEnvs.HOST]",
        ),
        (
            {"apiServer__extraEnvs": [{"name": "HTTPS_PROXY", "value": "http://me:hunter2@proxy.example.net:3128"}]},
            "apiServer.extraEnvs[0]: HTTPS_PROXY appears to contain a secret, which must not be written to a file; set"
            ' it with {{ secret("...") | flow }} in your own patch, then waive this [apiServer.extraEnvs.HTTPS_PROXY]',
        ),
        (
            {"apiServer__extraEnvs": [{"name": "ANYTHING", "value": "hunter2"}]},
            "apiServer.extraEnvs[0]: ANYTHING appears to contain a secret, which must not be written to a file; set"
            ' it with {{ secret("...") | flow }} in your own patch, then waive this [apiServer.extraEnvs.ANYTHING]',
        ),
        (
            {"apiServer__extraArgs": arguments(service_account_jwks_uri="https://me:hunter2@example.net")},
            "apiServer.extraArgs.service-account-jwks-uri: --service-account-jwks-uri appears to contain a secret,"
            " which must not be"
            ' written to a file; set it with {{ secret("...") | flow }} in your own patch, then waive this'
            " [apiServer.service-account-jwks-uri]",
        ),
        (
            {"controllerManager__extraArgs": arguments(cloud_provider="openstack")},
            "controllerManager.extraArgs.cloud-provider: openstack is an in-tree cloud provider, which Kubernetes no"
            " longer supports; migrate to the external cloud provider first",
        ),
    ],
)
def test_unsupported_setting_is_reported_with_location_and_hint(changes: dict[str, Any], refused: str) -> None:
    result = converted(configuration(**changes))
    assert list(map(str, result.unsupported)) == [f"kubeadm.yaml: {refused}"]
    assert result.files == {}


def test_all_unsupported_settings_are_reported_at_once() -> None:
    result = converted(configuration(controlPlaneEndpoint=None, networking__podSubnet=None, etcd__external={"a": "b"}))
    assert [str(item.location) for item in result.unsupported] == [
        "kubeadm.yaml: controlPlaneEndpoint",
        "kubeadm.yaml: networking.podSubnet",
        "kubeadm.yaml: etcd.external",
    ]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (configuration(apiVersion="kubeadm.k8s.io/v1beta2"), "apiVersion: kubeadm.k8s.io/v1beta2 is not supported"),
        (configuration(apiServer__certSans=["a"]), 'certSans is not a kubeadm field (did you mean "certSANs"?)'),
        (configuration(networking="10.0.0.0/8"), "networking: 10.0.0.0/8 is not a map"),
        ("kind: Pod", "exactly one ClusterConfiguration is needed, found: none"),
        ("a: [\n", "kubeadm.yaml:2: is not valid YAML: did not find expected node content; pass an unmodified copy"),
        ("a:\n\tb: 1\n", "line 2 is indented with a tab"),
    ],
)
def test_invalid_cluster_configuration_is_rejected(text: str, message: str) -> None:
    with pytest.raises(FindingsError) as caught:
        converted(text)
    assert message in str(caught.value)


@pytest.mark.parametrize(
    ("changes", "file", "path", "value"),
    [
        (
            {},
            CONTROL_PLANES,
            "cluster/apiServer/extraArgs/service-account-issuer",
            "https://kubernetes.default.svc.corp.test",
        ),
        ({}, CONTROL_PLANES, "cluster/apiServer/extraArgs/api-audiences", "https://kubernetes.default.svc.corp.test"),
        (
            {"apiServer__extraArgs": arguments(service_account_issuer="https://tokens.example.net")},
            CONTROL_PLANES,
            "cluster/apiServer/extraArgs",
            {"service-account-issuer": "https://tokens.example.net", "api-audiences": "https://tokens.example.net"},
        ),
        (
            {"apiServer__extraArgs": arguments(api_audiences="a,b")},
            CONTROL_PLANES,
            "cluster/apiServer/extraArgs/api-audiences",
            "a,b",
        ),
        (
            {"apiServer__extraArgs": arguments(feature_gates=["A=true", "B=false"])},
            CONTROL_PLANES,
            "cluster/apiServer/extraArgs/feature-gates",
            "A=true,B=false",
        ),
        (
            {"apiServer__extraArgs": arguments(secure_port="6444")},
            CONTROL_PLANES,
            "cluster/controlPlane/localAPIServerPort",
            6444,
        ),
        ({"apiServer__extraEnvs": [{"name": "A", "value": "1"}]}, CONTROL_PLANES, "cluster/apiServer/env", {"A": "1"}),
        ({}, OVERLAP, "cluster/apiServer/admissionControl", [{"name": "PodSecurity", "$patch": "delete"}]),
        ({}, CONTROL_PLANES, "cluster/coreDNS/disabled", True),
        ({"clusterName": "blue"}, CONTROL_PLANES, "cluster/controllerManager/extraArgs/cluster-name", "blue"),
        (
            {"controllerManager__extraArgs": arguments(cloud_provider="external")},
            NODES,
            "cluster/externalCloudProvider/enabled",
            True,
        ),
        (
            {"etcd__local__extraArgs": arguments(heartbeat_interval="300", election_timeout="3000")},
            CONTROL_PLANES,
            "cluster/etcd/extraArgs",
            {"heartbeat-interval": "300", "election-timeout": "3000"},
        ),
    ],
)
def test_setting_is_written_to_patch(changes: dict[str, Any], file: str, path: str, value: Any) -> None:
    assert at(patch(converted(configuration(**changes)).files, file), path) == value


@pytest.mark.parametrize(
    ("changes", "path", "value"),
    [
        ({}, "endpoint", "https://lb.example.net:6443"),
        ({"controlPlaneEndpoint": "lb.example.net"}, "endpoint", "https://lb.example.net:6443"),
        ({"controlPlaneEndpoint": "[fd00::1]:8443"}, "endpoint", "https://[fd00::1]:8443"),
        ({"controlPlaneEndpoint": "fd00::1"}, "endpoint", "https://[fd00::1]:6443"),
        ({}, "network/podSubnets", ["10.203.0.0/16"]),
        ({"networking__podSubnet": "10.1.0.0/16,fd00:1::/56"}, "network/podSubnets", ["10.1.0.0/16", "fd00:1::/56"]),
        ({"networking__serviceSubnet": None}, "network/serviceSubnets", ["10.96.0.0/12"]),
        ({"networking__dnsDomain": None}, "network/dnsDomain", "cluster.local"),
        ({}, "network/cni", "none"),
        ({}, "network/kubeProxy", False),
        ({"apiServer__certSANs": ["a.example.net"]}, "apiServer/certSANs", ["127.0.0.1", "localhost", "a.example.net"]),
        (
            {"imageRepository": "registry.example.net/k8s"},
            "network/registryMirrors",
            {"registry.k8s.io": ["https://registry.example.net/v2/k8s"]},
        ),
    ],
)
def test_setting_is_written_to_stack_file(changes: dict[str, Any], path: str, value: Any) -> None:
    (stack,) = load(converted(configuration(**changes)).files["Pulumi.corp.yaml"])
    assert at(stack["config"]["talos-stacks:cluster"], path) == value


def test_multiple_issuers_need_talos_with_list_arguments() -> None:
    text = configuration(apiServer__extraArgs=arguments(service_account_issuer=["https://new", "https://old"]))
    extra_args = patch(converted(text).files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    issuers = ["https://new", "https://old"]
    assert extra_args == {"service-account-issuer": issuers, "api-audiences": ",".join(issuers)}
    assert list(map(str, converted(text, talos="v1.13.5").unsupported)) == [
        'kubeadm.yaml: apiServer.extraArgs.service-account-issuer: "https://new, https://old" are multiple values for'
        " --service-account-issuer, but this Talos version accepts only one; choose Talos v1.13.6 or newer with"
        " --talos, or waive this to keep only the first value [apiServer.service-account-issuer]"
    ]
    result = converted(text, waive={"apiServer.service-account-issuer": "moved a year ago"}, talos="v1.13.5")
    extra_args = patch(result.files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    assert extra_args == {"service-account-issuer": "https://new", "api-audiences": "https://new,https://old"}


def test_etcd_cipher_suites_are_dropped() -> None:
    result = converted(configuration(etcd__local__extraArgs=arguments(cipher_suites="TLS_AES_128_GCM_SHA256")))
    assert "cipher-suites" not in result.files[CONTROL_PLANES]
    assert "etcd.local.extraArgs.cipher-suites" in locations(result.changed)


def test_v1beta3_and_v1beta4_convert_identically() -> None:
    extra_args = {"audit-log-maxage": "7", "profiling": "false"}
    older = configuration(apiVersion="kubeadm.k8s.io/v1beta3", apiServer__extraArgs=extra_args)
    newer = configuration(apiServer__extraArgs=[{"name": name, "value": value} for name, value in extra_args.items()])
    assert converted(older).files == converted(newer).files


def test_unsupported_setting_can_be_waived_by_name() -> None:
    text = configuration(apiServer__extraArgs=arguments(oidc_ca_file="/etc/kubernetes/sso.crt"))
    result = converted(text, waive={"apiServer.oidc-ca-file": "a public CA signs it now"})
    assert not result.unsupported
    assert [str(item) for item in result.waived] == [
        "kubeadm.yaml: apiServer.extraArgs.oidc-ca-file: /etc/kubernetes/sso.crt is a host path that does not exist on"
        " Talos; waived [apiServer.oidc-ca-file]: a public CA signs it now"
    ]
    assert "a public CA signs it now" in result.files["Pulumi.corp.yaml"]


def test_unused_waiver_is_rejected() -> None:
    text = configuration(apiServer__extraArgs=arguments(oidc_ca_file="/etc/kubernetes/sso.crt"))
    result = converted(text, waive={"apiServer.oidc-ca": "a public CA signs it now"})
    assert str(result.unsupported[-1]) == (
        '--waive: apiServer.oidc-ca matches no finding; remove it (did you mean "apiServer.oidc-ca-file"?)'
    )


@pytest.mark.parametrize(("talos", "mode"), [("v1.13.9", "none"), ("v1.14.1", "reads")])
def test_secrets_stay_unencrypted_during_migration(talos: str, mode: str) -> None:
    file = converted(configuration(), talos=talos).files["Pulumi.corp.yaml"]
    cluster = load(file)[0]["config"]["talos-stacks:cluster"]
    assert cluster["apiServer"]["encryption"] == mode and "waivers" not in cluster


ENCRYPTION = """kind: EncryptionConfiguration
apiVersion: apiserver.config.k8s.io/v1
resources:
  - resources: [{what}]
    providers: [{{ {provider}: {{ keys: [{{ name: {key}, secret: c2VjcmV0 }}] }} }}, {{ identity: {{}} }}]
"""


@pytest.mark.parametrize(
    ("provider", "key", "cluster"),
    [
        ("secretbox", "key2", '  secretboxEncryptionSecret: {{ secret("kubeadmSecretboxEncryptionSecret") | flow }}'),
        ("aescbc", "key1", '  aescbcEncryptionSecret: {{ secret("kubeadmAescbcEncryptionSecret") | flow }}'),
    ],
)
def test_encryption_key_comes_from_stack_secret(provider: str, key: str, cluster: str) -> None:
    text = configuration(apiServer__extraArgs=arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml"))
    result = converted(text, ENCRYPTION.format(what="secrets", provider=provider, key=key))
    assert not result.unsupported
    assert cluster in result.files[CONTROL_PLANES].splitlines()
    assert "c2VjcmV0" not in str(result)


@pytest.mark.parametrize(
    ("what", "provider", "key", "message"),
    [
        ("secrets", "aescbc", "key7", "encrypts with aescbc and key7"),
        ("secrets", "aesgcm", "key1", "encrypts with aesgcm and key1"),
        ("'*.*'", "secretbox", "key2", "encrypts resources other than Secrets"),
    ],
)
def test_unsupported_encryption_cannot_be_waived(what: str, provider: str, key: str, message: str) -> None:
    text = configuration(apiServer__extraArgs=arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml"))
    (refused,) = converted(text, ENCRYPTION.format(what=what, provider=provider, key=key)).unsupported
    assert f"{message}, which Talos cannot read" in refused.message
    assert not refused.check


MANIFEST = """kind: Pod
apiVersion: v1
metadata: {{ name: kube-apiserver, labels: {{ component: kube-apiserver, tier: control-plane }} }}
spec:
  containers:
    - name: kube-apiserver
      image: registry.k8s.io/kube-apiserver:{version}
      command: [kube-apiserver, --advertise-address=10.0.0.11, --audit-log-maxage=7, {more}]
      resources: {{ requests: {{ cpu: 250m }} }}
"""


def test_manual_manifest_edits_are_converted_and_reported() -> None:
    text = configuration(apiServer__extraArgs=arguments(audit_log_maxage="7", profiling="false"))
    result = converted(text, MANIFEST.format(version="v1.33.5", more="--max-requests-inflight=800"))
    extra_args = patch(result.files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    assert extra_args["max-requests-inflight"] == "800" and "profiling" not in extra_args
    assert (
        "1.yaml: --max-requests-inflight = 800: cluster.apiServer.extraArgs.max-requests-inflight, manually edited in"
        " the manifest"
    ) in map(str, result.carried)
    assert (
        "kubeadm.yaml: apiServer.extraArgs.profiling = false: was manually removed from the manifest of"
        " kube-apiserver and stays unset"
    ) in map(str, result.changed)


def test_control_planes_with_different_flags_are_rejected() -> None:
    manifests = [MANIFEST.format(version="v1.33.5", more=f"--max-requests-inflight={number}") for number in (800, 400)]
    (refused,) = converted(configuration(apiServer__extraArgs=arguments(audit_log_maxage="7")), *manifests).unsupported
    assert str(refused) == (
        "2.yaml: --max-requests-inflight: 400 is the value of --max-requests-inflight here, but 1.yaml has 800; use"
        " the same value on all control plane nodes, or waive this to use the latter"
        " [apiServer.max-requests-inflight.differs]"
    )


def test_mixed_api_server_versions_are_rejected() -> None:
    manifests = [MANIFEST.format(version=version, more="--a=b") for version in ("v1.33.5", "v1.34.1")]
    refused = converted(configuration(), *manifests).unsupported
    assert str(refused[0]) == (
        '1.yaml: image: "v1.33.5, v1.34.1" are different API server versions; finish the upgrade with'
        " `kubeadm upgrade` first"
    )


@pytest.mark.parametrize(
    ("field", "patched"),
    [
        ("clusterDNS: [169.254.20.10]", {"clusterDNS": ["169.254.20.10"]}),
        ("maxPods: 200", {"extraConfig": {"maxPods": 200}}),
        ("serializeImagePulls: false", {"extraConfig": {"serializeImagePulls": False}}),
    ],
)
def test_custom_kubelet_setting_is_converted(field: str, patched: dict[str, Any]) -> None:
    result = converted(configuration(), f"kind: KubeletConfiguration\ncgroupDriver: systemd\n{field}\n")
    assert patch(result.files, NODES) == {"machine": {"kubelet": patched}}


PROXY = """kind: KubeProxyConfiguration
bindAddress: 0.0.0.0
clientConnection: { kubeconfig: /var/lib/kube-proxy/kubeconfig.conf, qps: 0 }
clusterCIDR: 10.203.0.0/16
conntrack: { maxPerCore: null, min: 0, tcpEstablishedTimeout: 2h0m0s, udpTimeout: 0s }
featureGates: { A: true, B: false }
hostnameOverride: ""
ipvs: { excludeCIDRs: [10.9.0.0/16, 10.10.0.0/16], strictARP: true }
mode: ipvs
nftables: { syncPeriod: 10s }
nodePortAddresses: [10.0.0.0/24]
"""


def locations(lines: Iterable[ReportLine | Finding]) -> set[str]:
    """Return the locations without their file names."""
    return {str(item.location).partition(": ")[2] for item in lines}


@pytest.mark.parametrize(
    ("name", "pools", "ports", "description"),
    [
        (
            "calico-node",
            [{"ipipMode": "Always", "vxlanMode": "Never"}],
            {"tcp": [179, 5473], "ipip": True},
            "derived from its IPPools",
        ),
        ("calico-node", [{"vxlanMode": "CrossSubnet"}, {}], {"tcp": [179, 5473], "udp": [4789]}, "from its IPPools"),
        ("calico-node", [], None, "set network.cniPorts yourself"),
        ("kube-flannel-ds", [], {"udp": [8472]}, "network.cniPorts in the stack file"),
        ("cilium", [], None, "pass the ConfigMap cilium-config"),
    ],
)
def test_ports_of_detected_cni_are_opened(name: str, pools: list[Any], ports: Any, description: str) -> None:
    agent = json.dumps({"kind": "DaemonSet", "metadata": {"name": name}})
    result = converted(configuration(), agent, *(json.dumps({"kind": "IPPool", "spec": spec}) for spec in pools))
    (stack,) = load(result.files["Pulumi.corp.yaml"])
    assert stack["config"]["talos-stacks:cluster"]["network"].get("cniPorts") == ports
    lines = [line for line in (*result.carried, *result.changed) if line.location.file == "1.yaml"]
    assert [description in line.description for line in lines] == [True]


def test_every_kube_proxy_setting_is_converted_or_reported() -> None:
    result = converted(configuration(), PROXY)
    assert patch(result.files, CONTROL_PLANES)["cluster"]["proxy"] == {
        "mode": "ipvs",
        "extraArgs": {
            "conntrack-min": "0",
            "conntrack-tcp-timeout-established": "2h0m0s",
            "feature-gates": "A=true,B=false",
            "ipvs-exclude-cidrs": "10.9.0.0/16,10.10.0.0/16",
            "ipvs-strict-arp": "true",
            "nodeport-addresses": "10.0.0.0/24",
        },
    }
    assert "clusterCIDR" in locations(result.carried)
    dropped = "1.yaml: nftables.syncPeriod = 10s: dropped once Talos manages kube-proxy, because it has no flag"
    assert dropped in map(str, result.changed)


def test_kube_proxy_keeps_custom_cluster_cidr() -> None:
    files = converted(configuration(), PROXY.replace("10.203.0.0/16", "10.0.0.0/8")).files
    assert at(patch(files, CONTROL_PLANES), "cluster/proxy/extraArgs/cluster-cidr") == "10.0.0.0/8"


@pytest.mark.parametrize(
    "field",
    [
        *("seccompDefault: true", "protectKernelDefaults: true", "port: 10250", "clusterDomain: corp.test"),
        *("registryPullQPS: 0", "rotateCertificates: false", "resolvConf: /etc/resolv.conf", "cpuCFSQuota: false"),
        *("volumePluginDir: /opt/plugins", "tlsCertFile: /etc/own.crt", "authorization: { mode: Webhook }"),
    ],
)
def test_every_kubelet_setting_is_reported_once(field: str) -> None:
    result = converted(configuration(), f"kind: KubeletConfiguration\n{field}\n")
    lists = (locations(result.carried), locations(result.changed), locations(result.unsupported))
    assert sum(field.partition(":")[0] in item for item in lists) == 1


@pytest.mark.parametrize(
    ("path", "value"),
    [
        *((f"{addon}.disabled", True) for addon in ("dns", "proxy")),
        *(("dns.type", "CoreDNS"), ("dns.imageTag", "v1.12.0"), ("featureGates", {"RootlessControlPlane": True})),
        *(("encryptionAlgorithm", "RSA-4096"), ("certificatesDir", "/srv/pki"), ("clusterName", "blue")),
        *(("certificateValidityPeriod", "1h"), ("caCertificateValidityPeriod", "9h")),
        *(("apiServer.certSANs", ["a"]), ("apiServer.timeoutForControlPlane", "9m"), ("imageRepository", "a.test/b")),
        *((f"etcd.local.{name}", ["a"]) for name in ("serverCertSANs", "peerCertSANs")),
        *((f"etcd.local.{name}", "/srv/etcd") for name in ("dataDir", "imageRepository", "imageTag")),
    ],
)
def test_every_cluster_setting_is_reported(path: str, value: Any) -> None:
    result = converted(configuration(**{path.replace(".", "__"): value}))
    assert path in locations([*result.carried, *result.changed])


def test_kubelet_without_authorization_is_rejected() -> None:
    result = converted(configuration(), "kind: KubeletConfiguration\nauthorization: { mode: AlwaysAllow }\n")
    assert list(map(str, result.unsupported)) == [
        '1.yaml: authorization: differs from the value that Talos enforces, {"mode": "Webhook"}; check that nothing'
        " depends on it, then waive this [kubelet.authorization]"
    ]


def test_custom_pod_security_policy_replaces_talos_default() -> None:
    policy = "kind: AdmissionConfiguration\nplugins: [{ name: PodSecurity, configuration: { kind: Own } }]\n"
    path = "/etc/kubernetes/admission/plugins.yaml"
    volume = {"name": "admission", "hostPath": "/etc/kubernetes/admission", "mountPath": "/etc/kubernetes/admission"}
    text = configuration(
        apiServer__extraArgs=arguments(admission_control_config_file=path), apiServer__extraVolumes=[volume]
    )
    files = converted(text, policy).files
    deleted = {"cluster": {"apiServer": {"admissionControl": [{"name": "PodSecurity", "$patch": "delete"}]}}}
    assert patch(files, "patches/controlplane/70-corp-admission.yaml.j2") == deleted
    plugins = patch(files, CONTROL_PLANES)["cluster"]["apiServer"]["admissionControl"]
    assert plugins == [{"name": "PodSecurity", "configuration": {"kind": "Own"}}]
    assert OVERLAP not in files


def test_other_static_pods_are_reported_as_removed() -> None:
    pod = "kind: Pod\nmetadata: { name: kube-vip }\nspec: { containers: [{ name: kube-vip }] }\n"
    assert (
        "1.yaml: metadata.name = kube-vip: is removed with its machine; if it holds the endpoint's address, keep it"
        " until network.vip takes over"
    ) in map(str, converted(configuration(), pod).changed)


NODE = """kind: Node
metadata: {{ name: {name}, labels: {{ node-role.kubernetes.io/control-plane: "" }} }}
spec: {{ taints: [{taint}] }}
status: {{ addresses: [{{ type: InternalIP, address: 10.0.0.11 }}], nodeInfo: {{ architecture: {cpu} }} }}
"""
TAINT = "{ key: node-role.kubernetes.io/control-plane, effect: NoSchedule }"


@pytest.mark.parametrize(("taint", "takes_pods"), [(TAINT, False), ("", True)])
def test_control_plane_scheduling_follows_existing_taints(taint: str, takes_pods: bool) -> None:
    result = converted(configuration(), NODE.format(name="cp-1.example.net", taint=taint, cpu="arm64"))
    cluster = load(result.files["Pulumi.corp.yaml"])[0]["config"]["talos-stacks:cluster"]
    assert (cluster["allowSchedulingOnControlPlanes"], cluster["architecture"]) == (takes_pods, "arm64")


@pytest.mark.parametrize(
    ("count", "platform", "name", "address"),
    [
        (2, None, "cp-0", "10.0.0.11"),
        (2, "openstack", "cp-0", "10.0.0.11"),
        (1, None, "cp-0-talos", None),
        (2, "proxmox", "cp-0-talos", None),
    ],
)
def test_each_node_replaces_a_listed_machine_and_reuses_its_address_if_it_can(count, platform, name, address) -> None:
    texts = {f"{index}.yaml": NODE.format(name=f"cp-{index}.test", taint="", cpu="amd64") for index in range(count)}
    result = convert(read_texts({"kubeadm.yaml": configuration(), **texts}), "corp", Version(1, 13, 9), platform, {})
    cluster = load(result.files["Pulumi.corp.yaml"])[0]["config"]["talos-stacks:cluster"]
    assert len(cluster["kubeadm"]["nodes"]) == len(cluster["nodes"]) == count
    assert cluster["kubeadm"]["nodes"][0] == {"name": "cp-0.test", "role": "controlplane", "address": "10.0.0.11"}
    assert cluster["nodes"][0].items() >= {"name": name, "address": address, "replaces": "cp-0.test"}.items()


def test_mixed_taints_and_architectures_are_rejected() -> None:
    nodes = [NODE.format(name="a", taint=TAINT, cpu="amd64"), NODE.format(name="b", taint="", cpu="arm64")]
    assert [item.check for item in converted(configuration(), *nodes).unsupported] == [
        "nodes.taints",
        "nodes.architecture",
    ]


def test_template_syntax_in_values_is_escaped() -> None:
    result = converted(configuration(apiServer__extraEnvs=[{"name": "A", "value": "{{ secret }}"}]))
    assert '      A: {{ "{{ secret }}" | flow }}' in result.files[CONTROL_PLANES].splitlines()


def test_yaml_error_does_not_quote_secret() -> None:
    with pytest.raises(FindingsError) as caught:
        read_texts({"admin.yaml": "token: 'hunter2\nb: c"})
    assert "hunter2" not in str(caught.value)


def test_kube_proxy_flag_keeps_the_case_of_its_value() -> None:
    files = converted(configuration(), f"{PROXY}detectLocalMode: NodeCIDR\n").files
    assert at(patch(files, CONTROL_PLANES), "cluster/proxy/extraArgs/detect-local-mode") == "NodeCIDR"
