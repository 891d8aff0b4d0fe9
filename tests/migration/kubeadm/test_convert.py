import json
from collections.abc import Iterable
from typing import Any

import pytest

from talos_stacks.findings import Finding, FindingsError
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.conversion_report import Line
from talos_stacks.migration.kubeadm.objects import read_texts
from tests.migration.kubeadm.clusters import arguments, configuration, transcribed

OVERLAP = "patches/controlplane/70-corp-overlap.yaml.j2"
CONTROL_PLANES = "patches/controlplane/71-corp-kubeadm.yaml.j2"
NODES = "patches/all/71-corp-kubeadm.yaml.j2"


def patch(files: Any, name: str) -> Any:
    """A patch without its guard, read."""
    lines = files[name].splitlines()
    assert (lines[0], lines[-1]) == ('{% if cluster.name == "corp" %}', "{% endif %}")
    return load("\n".join(lines[1:-1]))[0]


def at(value: Any, path: str) -> Any:
    for key in path.split("/"):
        value = value[key]
    return value


@pytest.mark.parametrize(
    ("changes", "refused"),
    [
        (
            {"controlPlaneEndpoint": None},
            "controlPlaneEndpoint: is missing: clients know a single control plane, which is to go; put a load balancer"
            " or a name in front, set it here, and renew the certificates and kubeconfigs with it",
        ),
        (
            {"networking__podSubnet": ""},
            "networking.podSubnet: is missing: the CNI alone knows the pods' network, and Talos gives each Node a part"
            " of it; set it to what the CNI uses, in ClusterConfiguration and in the manifests of the controller"
            " manager",
        ),
        (
            {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}},
            "etcd.external: https://10.0.0.5:2379 is an etcd that does not run on the control planes, and Talos can"
            " join no other; move it onto the control planes first, or restore a snapshot of it in a new cluster",
        ),
        (
            {"kubernetesVersion": "stable-1.33"},
            "kubernetesVersion: stable-1.33 is no version; give the manifest of the API server too, whose image has the"
            " version",
        ),
        (
            {"kubernetesVersion": "v1.29.3"},
            "kubernetesVersion: v1.29.3 does not run on Talos v1.13.9, which has v1.31 to v1.36; upgrade with kubeadm"
            " first, or name another Talos with --talos",
        ),
        (
            {"apiServer__extraArgs": arguments(tls_cert_file="/etc/kubernetes/own.crt")},
            "apiServer.extraArgs.tls-cert-file: /etc/kubernetes/own.crt is --tls-cert-file, which Talos sets itself:"
            " with another one kube-apiserver does not start; take it out of the cluster first, or waive it to take"
            " Talos's [apiServer.tls-cert-file]",
        ),
        (
            {"apiServer__extraArgs": arguments(oidc_ca_file="/etc/kubernetes/sso.crt")},
            "apiServer.extraArgs.oidc-ca-file: /etc/kubernetes/sso.crt is a path of the machine, which Talos has not;"
            " bring the file with machine.files below /var, and mount it, in a patch of your own; then waive this"
            " [apiServer.oidc-ca-file]",
        ),
        (
            {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml")},
            "apiServer.extraArgs.encryption-provider-config: /etc/kubernetes/encryption.yaml is a file with a"
            " EncryptionConfiguration, which is not there; give that file too",
        ),
        (
            {"scheduler__extraVolumes": [{"name": "policy", "hostPath": "/etc/policy", "mountPath": "/etc/policy"}]},
            "scheduler.extraVolumes[0]: /etc/policy is mounted as policy, and Talos has no such path; bring the file"
            " with machine.files below /var, and mount it, in a patch of your own; then waive this"
            " [scheduler.extraVolumes.policy]",
        ),
        (
            {"apiServer__extraEnvs": [{"name": "HOST", "valueFrom": {"fieldRef": {"fieldPath": "status.hostIP"}}}]},
            "apiServer.extraEnvs[0]: HOST comes from elsewhere (valueFrom); give it a value, or waive it to leave it"
            " out [apiServer.extraEnvs.HOST]",
        ),
        (
            {"apiServer__extraEnvs": [{"name": "HTTPS_PROXY", "value": "http://me:hunter2@proxy.example.net:3128"}]},
            "apiServer.extraEnvs[0]: HTTPS_PROXY holds what looks like a secret, which no file may have; ask for it"
            ' with {{ secret("...") | flow }} in a patch of your own, and waive this [apiServer.extraEnvs.HTTPS_PROXY]',
        ),
        (
            {"controllerManager__extraArgs": arguments(cloud_provider="openstack")},
            "controllerManager.extraArgs.cloud-provider: openstack is a cloud provider inside Kubernetes, which has"
            " none any more; move to the external one of your cloud first",
        ),
    ],
)
def test_what_cannot_be_carried_is_refused_with_place_value_and_cure(changes: dict[str, Any], refused: str) -> None:
    found = transcribed(configuration(**changes))
    assert list(map(str, found.refused)) == [f"kubeadm.yaml: {refused}"]
    assert found.files == {}


def test_everything_that_cannot_be_carried_is_refused_at_once() -> None:
    found = transcribed(configuration(controlPlaneEndpoint=None, networking__podSubnet=None, etcd__external={"a": "b"}))
    assert [str(each.place) for each in found.refused] == [
        "kubeadm.yaml: controlPlaneEndpoint",
        "kubeadm.yaml: networking.podSubnet",
        "kubeadm.yaml: etcd.external",
    ]


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (configuration(apiVersion="kubeadm.k8s.io/v1beta2"), "apiVersion: kubeadm.k8s.io/v1beta2 is none of"),
        (configuration(apiServer__certSans=["a"]), "certSans is no field of kubeadm's (is it certSANs?)"),
        (configuration(networking="10.0.0.0/8"), "networking: 10.0.0.0/8 is not a map"),
        ("kind: Pod", "one ClusterConfiguration is needed; there is: none"),
        ("a: [\n", "kubeadm.yaml:2: is not YAML; give the file as it is on the machine"),
    ],
)
def test_what_is_no_cluster_configuration_is_refused(text: str, message: str) -> None:
    with pytest.raises(FindingsError) as caught:
        transcribed(text)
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
def test_a_setting_has_its_place_in_a_patch(changes: dict[str, Any], file: str, path: str, value: Any) -> None:
    assert at(patch(transcribed(configuration(**changes)).files, file), path) == value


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
def test_a_setting_has_its_place_in_the_stack_file(changes: dict[str, Any], path: str, value: Any) -> None:
    (stack,) = load(transcribed(configuration(**changes)).files["Pulumi.corp.yaml"])
    assert at(stack["config"]["talos-stacks:cluster"], path) == value


def test_several_issuers_are_a_list_where_talos_takes_one() -> None:
    text = configuration(apiServer__extraArgs=arguments(service_account_issuer=["https://new", "https://old"]))
    given = patch(transcribed(text).files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    issuers = ["https://new", "https://old"]
    assert given == {"service-account-issuer": issuers, "api-audiences": ",".join(issuers)}
    assert list(map(str, transcribed(text, talos="v1.13.5").refused)) == [
        'kubeadm.yaml: apiServer.extraArgs.service-account-issuer: "https://new, https://old" are all'
        " --service-account-issuer, of which this Talos takes one; name Talos v1.13.6 or newer with --talos, or waive"
        " it to keep the first alone [apiServer.service-account-issuer]"
    ]
    found = transcribed(text, waive={"apiServer.service-account-issuer": "moved a year ago"}, talos="v1.13.5")
    given = patch(found.files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    assert given == {"service-account-issuer": "https://new", "api-audiences": "https://new,https://old"}


def test_both_versions_of_a_cluster_configuration_mean_the_same() -> None:
    given = {"audit-log-maxage": "7", "profiling": "false"}
    older = configuration(apiVersion="kubeadm.k8s.io/v1beta3", apiServer__extraArgs=given)
    newer = configuration(apiServer__extraArgs=[{"name": name, "value": value} for name, value in given.items()])
    assert transcribed(older).files == transcribed(newer).files


def test_what_is_refused_can_be_waived_by_its_name_with_a_reason() -> None:
    text = configuration(apiServer__extraArgs=arguments(oidc_ca_file="/etc/kubernetes/sso.crt"))
    found = transcribed(text, waive={"apiServer.oidc-ca-file": "a public CA signs it now"})
    assert not found.refused
    assert [str(each) for each in found.waived] == [
        "kubeadm.yaml: apiServer.extraArgs.oidc-ca-file: /etc/kubernetes/sso.crt is a path of the machine, which"
        " Talos has not; waived [apiServer.oidc-ca-file]: a public CA signs it now"
    ]
    assert "a public CA signs it now" in found.files["Pulumi.corp.yaml"]


def test_a_waiver_that_waives_nothing_is_refused() -> None:
    text = configuration(apiServer__extraArgs=arguments(oidc_ca_file="/etc/kubernetes/sso.crt"))
    found = transcribed(text, waive={"apiServer.oidc-ca": "a public CA signs it now"})
    assert str(found.refused[-1]) == (
        "--waive: apiServer.oidc-ca waives nothing; leave it out (is it apiServer.oidc-ca-file?)"
    )


@pytest.mark.parametrize(("talos", "word"), [("v1.13.9", "none"), ("v1.14.1", "reads")])
def test_secrets_are_written_as_they_are_while_kubeadm_reads_them(talos: str, word: str) -> None:
    file = transcribed(configuration(), talos=talos).files["Pulumi.corp.yaml"]
    cluster = load(file)[0]["config"]["talos-stacks:cluster"]
    assert cluster["apiServer"]["encryption"] == word and "waivers" not in cluster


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
def test_a_key_for_encryption_at_rest_comes_from_a_secret_of_the_stack(provider: str, key: str, cluster: str) -> None:
    text = configuration(apiServer__extraArgs=arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml"))
    found = transcribed(text, ENCRYPTION.format(what="secrets", provider=provider, key=key))
    assert not found.refused
    assert cluster in found.files[CONTROL_PLANES].splitlines()
    assert "c2VjcmV0" not in str(found)


@pytest.mark.parametrize(
    ("what", "provider", "key", "message"),
    [
        ("secrets", "aescbc", "key7", "encrypts by aescbc with key7"),
        ("secrets", "aesgcm", "key1", "encrypts by aesgcm with key1"),
        ("'*.*'", "secretbox", "key2", "encrypts more than Secrets"),
    ],
)
def test_secrets_that_talos_could_not_read_are_refused_and_no_waiver_helps(
    what: str, provider: str, key: str, message: str
) -> None:
    text = configuration(apiServer__extraArgs=arguments(encryption_provider_config="/etc/kubernetes/encryption.yaml"))
    (refused,) = transcribed(text, ENCRYPTION.format(what=what, provider=provider, key=key)).refused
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


def test_what_was_edited_by_hand_in_a_manifest_is_carried_and_said() -> None:
    text = configuration(apiServer__extraArgs=arguments(audit_log_maxage="7", profiling="false"))
    found = transcribed(text, MANIFEST.format(version="v1.33.5", more="--max-requests-inflight=800"))
    given = patch(found.files, CONTROL_PLANES)["cluster"]["apiServer"]["extraArgs"]
    assert given["max-requests-inflight"] == "800" and "profiling" not in given
    assert (
        "1.yaml: --max-requests-inflight = 800: cluster.apiServer.extraArgs.max-requests-inflight, edited by hand in"
        " the manifest"
    ) in map(str, found.carried)
    assert (
        "kubeadm.yaml: apiServer.extraArgs.profiling = false: was taken out of the manifest of kube-apiserver by"
        " hand, and stays out"
    ) in map(str, found.changed)


def test_control_planes_that_differ_are_refused() -> None:
    manifests = [MANIFEST.format(version="v1.33.5", more=f"--max-requests-inflight={number}") for number in (800, 400)]
    (refused,) = transcribed(configuration(apiServer__extraArgs=arguments(audit_log_maxage="7")), *manifests).refused
    assert str(refused) == (
        "2.yaml: --max-requests-inflight: 400 is --max-requests-inflight here, and 800 in 1.yaml; make the control"
        " planes equal, or waive it to take the latter [apiServer.max-requests-inflight.differs]"
    )


def test_api_servers_of_two_versions_are_refused() -> None:
    manifests = [MANIFEST.format(version=version, more="--a=b") for version in ("v1.33.5", "v1.34.1")]
    refused = transcribed(configuration(), *manifests).refused
    assert str(refused[0]) == (
        '1.yaml: image: "v1.33.5, v1.34.1" are the versions of the API servers; finish the upgrade with `kubeadm'
        " upgrade`"
        " first"
    )


@pytest.mark.parametrize(
    ("field", "patched"),
    [
        ("clusterDNS: [169.254.20.10]", {"clusterDNS": ["169.254.20.10"]}),
        ("maxPods: 200", {"extraConfig": {"maxPods": 200}}),
        ("serializeImagePulls: false", {"extraConfig": {"serializeImagePulls": False}}),
    ],
)
def test_what_kubelets_are_told_is_carried(field: str, patched: dict[str, Any]) -> None:
    found = transcribed(configuration(), f"kind: KubeletConfiguration\ncgroupDriver: systemd\n{field}\n")
    assert patch(found.files, NODES) == {"machine": {"kubelet": patched}}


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


def places(lines: Iterable[Line | Finding]) -> set[str]:
    """Where everything is, without its file."""
    return {str(each.place).partition(": ")[2] for each in lines}


@pytest.mark.parametrize(
    ("name", "pools", "ports", "says"),
    [
        (
            "calico-node",
            [{"ipipMode": "Always", "vxlanMode": "Never"}],
            {"tcp": [179, 5473], "ipip": True},
            "by its pools",
        ),
        ("calico-node", [{"vxlanMode": "CrossSubnet"}, {}], {"tcp": [179, 5473], "udp": [4789]}, "by its pools"),
        ("calico-node", [], None, "write network.cniPorts yourself"),
        ("kube-flannel-ds", [], {"udp": [8472]}, "network.cniPorts of the stack file"),
        ("cilium", [], None, "where the stack file has no network.cniPorts"),
    ],
)
def test_what_the_cni_sends_is_let_in(name: str, pools: list[Any], ports: Any, says: str) -> None:
    agent = json.dumps({"kind": "DaemonSet", "metadata": {"name": name}})
    found = transcribed(configuration(), agent, *(json.dumps({"kind": "IPPool", "spec": spec}) for spec in pools))
    (stack,) = load(found.files["Pulumi.corp.yaml"])
    assert stack["config"]["talos-stacks:cluster"]["network"].get("cniPorts") == ports
    assert [says in line.says for line in (*found.carried, *found.changed) if line.place.file == "1.yaml"] == [True]


def test_every_setting_of_kube_proxy_is_carried_or_said_to_end() -> None:
    found = transcribed(configuration(), PROXY)
    assert patch(found.files, CONTROL_PLANES)["cluster"]["proxy"] == {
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
    assert "clusterCIDR" in places(found.carried)
    assert ("1.yaml: nftables.syncPeriod = 10s: ends when Talos runs kube-proxy, which has no argument for it") in map(
        str, found.changed
    )


def test_kube_proxy_keeps_pods_of_its_own_network() -> None:
    files = transcribed(configuration(), PROXY.replace("10.203.0.0/16", "10.0.0.0/8")).files
    assert at(patch(files, CONTROL_PLANES), "cluster/proxy/extraArgs/cluster-cidr") == "10.0.0.0/8"


@pytest.mark.parametrize(
    "field",
    [
        *("seccompDefault: true", "protectKernelDefaults: true", "port: 10250", "clusterDomain: corp.test"),
        *("registryPullQPS: 0", "rotateCertificates: false", "resolvConf: /etc/resolv.conf", "cpuCFSQuota: false"),
        *("volumePluginDir: /opt/plugins", "tlsCertFile: /etc/own.crt", "authorization: { mode: Webhook }"),
    ],
)
def test_every_setting_of_kubelets_is_in_one_of_the_lists(field: str) -> None:
    found = transcribed(configuration(), f"kind: KubeletConfiguration\n{field}\n")
    lists = (places(found.carried), places(found.changed), places(found.refused))
    assert sum(field.partition(":")[0] in each for each in lists) == 1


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
def test_every_setting_of_the_cluster_is_in_one_of_the_lists(path: str, value: Any) -> None:
    found = transcribed(configuration(**{path.replace(".", "__"): value}))
    assert path in places([*found.carried, *found.changed])


def test_a_kubelet_that_lets_anybody_in_is_refused() -> None:
    found = transcribed(configuration(), "kind: KubeletConfiguration\nauthorization: { mode: AlwaysAllow }\n")
    assert list(map(str, found.refused)) == [
        '1.yaml: authorization: is not what Talos sets itself, {"mode": "Webhook"}; see that nobody needs it, and'
        " waive it"
        " [kubelet.authorization]"
    ]


def test_a_policy_for_pods_of_the_clusters_own_is_not_mixed_with_that_of_talos() -> None:
    policy = "kind: AdmissionConfiguration\nplugins: [{ name: PodSecurity, configuration: { kind: Own } }]\n"
    path = "/etc/kubernetes/admission/plugins.yaml"
    volume = {"name": "admission", "hostPath": "/etc/kubernetes/admission", "mountPath": "/etc/kubernetes/admission"}
    text = configuration(
        apiServer__extraArgs=arguments(admission_control_config_file=path), apiServer__extraVolumes=[volume]
    )
    files = transcribed(text, policy).files
    deleted = {"cluster": {"apiServer": {"admissionControl": [{"name": "PodSecurity", "$patch": "delete"}]}}}
    assert patch(files, "patches/controlplane/70-corp-admission.yaml.j2") == deleted
    own = patch(files, CONTROL_PLANES)["cluster"]["apiServer"]["admissionControl"]
    assert own == [{"name": "PodSecurity", "configuration": {"kind": "Own"}}]
    assert OVERLAP not in files


def test_what_else_runs_as_a_static_pod_is_said_to_go() -> None:
    pod = "kind: Pod\nmetadata: { name: kube-vip }\nspec: { containers: [{ name: kube-vip }] }\n"
    assert (
        "1.yaml: metadata.name = kube-vip: goes with its machine; one that has the endpoint's address must last until"
        " network.vip has it"
    ) in map(str, transcribed(configuration(), pod).changed)


NODE = """kind: Node
metadata: {{ name: {name}, labels: {{ node-role.kubernetes.io/control-plane: "" }} }}
spec: {{ taints: [{taint}] }}
status: {{ addresses: [{{ type: InternalIP, address: 10.0.0.11 }}], nodeInfo: {{ architecture: {cpu} }} }}
"""
TAINT = "{ key: node-role.kubernetes.io/control-plane, effect: NoSchedule }"


@pytest.mark.parametrize(("taint", "takes_pods"), [(TAINT, False), ("", True)])
def test_control_planes_take_pods_where_they_do_now(taint: str, takes_pods: bool) -> None:
    found = transcribed(configuration(), NODE.format(name="cp-1.example.net", taint=taint, cpu="arm64"))
    cluster = load(found.files["Pulumi.corp.yaml"])[0]["config"]["talos-stacks:cluster"]
    assert (cluster["allowSchedulingOnControlPlanes"], cluster["architecture"]) == (takes_pods, "arm64")
    assert cluster["nodes"] == [{"name": "cp-1", "role": "controlplane", "address": "10.0.0.11"}]


def test_nodes_that_differ_where_a_stack_has_one_word_are_refused() -> None:
    nodes = [NODE.format(name="a", taint=TAINT, cpu="amd64"), NODE.format(name="b", taint="", cpu="arm64")]
    assert [each.check for each in transcribed(configuration(), *nodes).refused] == [
        "nodes.taints",
        "nodes.architecture",
    ]


def test_text_that_looks_like_a_template_stays_text() -> None:
    found = transcribed(configuration(apiServer__extraEnvs=[{"name": "A", "value": "{{ secret }}"}]))
    assert '      A: {{ "{{ secret }}" | flow }}' in found.files[CONTROL_PLANES].splitlines()


def test_a_secret_in_a_file_that_is_no_yaml_is_not_quoted() -> None:
    with pytest.raises(FindingsError) as caught:
        read_texts({"admin.yaml": "token: 'hunter2\nb: c"})
    assert "hunter2" not in str(caught.value)
