"""Less common settings that a conversion keeps, reports or rejects, and the secrets that it never writes."""

import base64
import json
import re
from collections.abc import Iterable
from typing import Any

import pytest

from talos_stacks.findings import FindingsError
from talos_stacks.machinery.releases.compatibility import MIGRATION_TALOS
from talos_stacks.machinery.values import get
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.convert import Conversion, convert
from talos_stacks.migration.kubeadm.objects import read_texts
from tests.machineconfig.cilium_stacks import GENEVE, cilium_config
from tests.migration.kubeadm.clusters import arguments, configuration
from tests.migration.kubeadm.conversions import CONTROL_PLANES, NODES, patch
from tests.migration.kubeadm.documents import CP, Like, api_server, etcd, like, node, workload
from tests.migration.kubeadm.encrypted import encryption_file, parse_entries
from tests.migration.kubeadm.golden import CORP, objects
from tests.migration.kubeadm.openstack import AUTH_URL, cloud_node

pytestmark = pytest.mark.slow

Json = dict[str, Any]
cases = pytest.mark.parametrize
STACK = "Pulumi.corp.yaml"
OVERLAP = "patches/controlplane/70-corp-overlap.yaml.j2"
POD_DEFAULTS = "patches/all/70-corp-pod-defaults.yaml.j2"
OWN = "patches/node/cp-1-talos/71-corp-kubeadm.yaml.j2"
ROLE = "node-role.kubernetes.io/control-plane"
KUBESPRAY = {"certificatesDir": "/etc/kubernetes/ssl"}


def conversion_of(*documents: Json, platform: str | None = None, waive: str = "", **changes: Any) -> Conversion:
    texts = {f"{number}.yaml": json.dumps(item) for number, item in enumerate(documents, 1)}
    inputs = read_texts({"kubeadm.yaml": configuration(**changes), **texts})
    return convert(inputs, "corp", MIGRATION_TALOS, platform, {waive: "decided"} if waive else {})


def written(conversion: Conversion, file: str, path: str) -> Any:
    """Return a value in the stack file or in a patch, or None if it is not set."""
    assert not conversion.unsupported
    if file not in conversion.files:
        return None
    is_stack = file == STACK
    value = (
        load(conversion.files[file])[0]["config"]["talos-stacks:cluster"] if is_stack else patch(conversion.files, file)
    )
    for key in path.split("/"):
        value = value[int(key)] if key.isdecimal() else get(value, key)
    return value


def count(lines: Iterable[object], pattern: str) -> int:
    return [*map(str, lines)].count(Like(f"*{pattern}"))


def init(**keys: Any) -> Json:
    return {"kind": "InitConfiguration", **keys}


def bound_to(port: int) -> Json:
    return init(localAPIEndpoint={"bindPort": port})


def kubelet_flags(**flags: object) -> Json:
    return {"kind": "JoinConfiguration", "nodeRegistration": {"kubeletExtraArgs": arguments(**flags)}}


def kubelet(**fields: Any) -> Json:
    return {"kind": "KubeletConfiguration", **fields}


def proxy(**fields: Any) -> Json:
    return {"kind": "KubeProxyConfiguration", **fields}


def config_map(name: str, namespace: str = "kube-system", **data: object) -> Json:
    return {"kind": "ConfigMap", "metadata": {"name": name, "namespace": namespace}, "data": data}


def edited(pod: Json, volumes: Iterable[Json] = (), **container: Any) -> Json:
    return pod | {"spec": {"containers": [pod["spec"]["containers"][0] | container], "volumes": [*volumes]}}


def with_status(item: Json, **status: Any) -> Json:
    return item | {"status": item["status"] | status}


def kube_vip(*, static: bool, **settings: str) -> Json:
    values = {"cp_enable": "true", "address": "10.0.0.5", **settings}
    item = workload(
        container={"name": "kube-vip", "env": [{"name": key, "value": text} for key, text in values.items()]}
    )
    return {"kind": "Pod", **item["spec"]["template"]} if static else item


def admission(*plugins: Json) -> Json:
    return {"kind": "AdmissionConfiguration", "plugins": plugins}


def api_flags(**flags: object) -> Json:
    return {"apiServer__extraArgs": arguments(**flags)}


ADMITS = api_flags(admission_control_config_file="/etc/admission.yaml")
ENCRYPTS = api_flags(encryption_provider_config="/etc/keys.yaml")
SCHEDULES = {"scheduler__extraArgs": arguments(config="/etc/scheduler.yaml")}
QUOTA = {"name": "ResourceQuota", "configuration": {"kind": "Own"}}
NO_POLICY = [{"name": "PodSecurity", "$patch": "delete"}]
LIMITS = {"limits": {"memory": "4Gi"}}
SHARED = config_map("kubelet-config", kubelet=json.dumps(kubelet(maxPods=150)))
TAINT = {"key": "dedicated", "effect": "NoExecute"}
PORT, API_FLAGS = "cluster/controlPlane/localAPIServerPort", "cluster/apiServer/extraArgs"
MAX_PODS = "machine/kubelet/extraConfig/maxPods"
FLEX = "/usr/libexec/kubernetes/kubelet-plugins/volume/exec"
SCHEDULING = "allowSchedulingOnControlPlanes"


def keys(text: str) -> Json:
    return encryption_file(parse_entries(text))


@cases(
    ("documents", "changes", "file", "path", "expected"),
    [
        ([], {"imageRepository": "a.test"}, STACK, "network/registryMirrors", {"registry.k8s.io": ["https://a.test"]}),
        ([], {}, STACK, "network/registryMirrors", None),
        ([], {}, STACK, "imported", True),
        ([], {}, STACK, "kubeadm/evidence", None),
        ([CP], {}, STACK, "architecture", None),
        ([], {}, STACK, "kubeadm/waivers", None),
        ([], {"controlPlaneEndpoint": "[fd00::1]"}, STACK, "endpoint", "https://[fd00::1]:6443"),
        ([], {"controlPlaneEndpoint": "[fd00::1]:8443"}, STACK, "endpoint", "https://[fd00::1]:8443"),
        ([], {"controlPlaneEndpoint": "a.test:8443"}, STACK, "endpoint", "https://a.test:8443"),
        ([api_server(), bound_to(8443)], {"controlPlaneEndpoint": "a.test"}, STACK, "endpoint", "https://a.test:6443"),
        ([api_server()], {"kubernetesVersion": "v1.32.1"}, STACK, "versions/kubernetes", "v1.33.5"),
        ([], {"apiServer__certSANs": ["127.0.0.1", "::1"]}, STACK, "apiServer/certSANs/2", "::1"),
        ([], {"apiServer__certSANs": ["127.0.0.1"]}, STACK, "apiServer/certSANs", ["127.0.0.1", "localhost"]),
        ([], {}, CONTROL_PLANES, "cluster/apiServer/certSANs", None),
        ([bound_to(6443)], {}, CONTROL_PLANES, PORT, None),
        ([init()], {}, CONTROL_PLANES, "cluster/controlPlane", None),
        ([bound_to(8443)], api_flags(v="2"), CONTROL_PLANES, PORT, 8443),
        ([bound_to(8443)], api_flags(secure_port="6443"), CONTROL_PLANES, PORT, None),
        ([bound_to(8443), api_server()], {}, CONTROL_PLANES, PORT, None),
        ([], api_flags(profiling=False), CONTROL_PLANES, f"{API_FLAGS}/profiling", "false"),
        ([], api_flags(event_ttl="1H"), CONTROL_PLANES, f"{API_FLAGS}/event-ttl", "1H"),
        ([], api_flags(etcd_prefix="/corp"), CONTROL_PLANES, f"{API_FLAGS}/etcd-prefix", "/corp"),
        ([api_server("--v", "2")], {}, CONTROL_PLANES, f"{API_FLAGS}/v", "2"),
        ([api_server("--profiling", "--v=2")], {}, CONTROL_PLANES, f"{API_FLAGS}/profiling", "true"),
        ([api_server("--v=2", "--profiling")], {}, CONTROL_PLANES, f"{API_FLAGS}/profiling", "true"),
        ([api_server("--event_ttl=2h")], {}, CONTROL_PLANES, f"{API_FLAGS}/event-ttl", "2h"),
        ([edited(api_server(), resources=LIMITS)], {}, CONTROL_PLANES, "cluster/apiServer/resources", LIMITS),
        ([edited(etcd("3.6.6"), resources=LIMITS)], {}, CONTROL_PLANES, "cluster/etcd", None),
        (
            [edited(api_server(), env=[{"name": "GOGC", "value": "50"}])],
            {},
            CONTROL_PLANES,
            "cluster/apiServer/env",
            {"GOGC": "50"},
        ),
        ([], {"etcd__local__extraArgs": arguments(name="cp-1")}, CONTROL_PLANES, "cluster/etcd", None),
        ([], {}, CONTROL_PLANES, "cluster/controllerManager", None),
        (
            [],
            {"clusterName": "blue", "controllerManager__extraArgs": arguments(cluster_name="green")},
            CONTROL_PLANES,
            "cluster/controllerManager/extraArgs/cluster-name",
            "green",
        ),
        ([], {"controllerManager__extraArgs": arguments(cloud_provider="")}, NODES, "cluster", None),
        ([admission(QUOTA)], ADMITS, CONTROL_PLANES, "cluster/apiServer/admissionControl", [QUOTA]),
        ([admission(QUOTA)], ADMITS, OVERLAP, "cluster/apiServer/admissionControl", NO_POLICY),
        ([admission(QUOTA | {"name": "PodSecurity"})], {}, OVERLAP, "cluster/apiServer/admissionControl", NO_POLICY),
        ([admission()], ADMITS, CONTROL_PLANES, "cluster/apiServer/admissionControl", None),
        (
            [{"kind": "KubeSchedulerConfiguration", "clientConnection": {"qps": 9}, "parallelism": 4}],
            SCHEDULES,
            CONTROL_PLANES,
            "cluster/scheduler/config",
            {"parallelism": 4},
        ),
        ([keys("[secrets: identity]")], ENCRYPTS, STACK, "apiServer/encryption", "none"),
        ([keys("[secrets: aescbc key1]")], ENCRYPTS, STACK, "apiServer/encryption", None),
        ([keys("[secrets: aescbc key1]")], ENCRYPTS, STACK, "waivers/0/check", "machine-secrets"),
        ([keys("[secrets: aescbc key1]")], ENCRYPTS, OVERLAP, "cluster/secretboxEncryptionSecret/$patch", "delete"),
        ([keys("[secrets: secretbox key2]")], ENCRYPTS, OVERLAP, "cluster/secretboxEncryptionSecret", None),
        ([proxy(mode="nftables")], {}, NODES, "machine/kernel", None),
        ([proxy(mode="ipvs")], {"proxy__disabled": True}, CONTROL_PLANES, "cluster/proxy", None),
        (
            [proxy(nodePortAddresses=["10.203.0.0/16"])],
            {},
            CONTROL_PLANES,
            "cluster/proxy/extraArgs",
            {"nodeport-addresses": "10.203.0.0/16"},
        ),
        ([kube_vip(static=True)], {}, STACK, "network/exactAddresses", None),
        ([kube_vip(static=False)], {}, STACK, "network/exactAddresses", True),
        ([kube_vip(static=True, address="fd00::5")], {}, STACK, "network/vip", None),
        ([kube_vip(static=True, cp_enable="false")], {}, STACK, "network/vip", None),
        ([kube_vip(static=True, cp_enable="false")], {}, STACK, "network/exactAddresses", None),
        ([kubelet_flags(cloud_provider="external")], {}, NODES, "cluster/externalCloudProvider/enabled", True),
        ([kubelet_flags(node_ip="10.0.0.11", v=2)], {}, NODES, "machine/kubelet/extraArgs", {"v": "2"}),
        ([init(nodeRegistration={"kubeletExtraArgs": {"v": "2"}})], {}, NODES, "machine/kubelet/extraArgs", {"v": "2"}),
        ([kubelet_flags(seccomp_default=True)], {}, POD_DEFAULTS, "machine/kubelet", None),
        ([kubelet(clusterDNS=["10.202.0.10"])], {}, NODES, "machine", None),
        ([SHARED, kubelet(maxPods=200)], {}, NODES, MAX_PODS, 150),
        ([SHARED], KUBESPRAY, NODES, MAX_PODS, 150),
        ([SHARED | {"metadata": {"name": "kubelet-config-1.23"}}], {}, NODES, MAX_PODS, 150),
        ([SHARED | {"metadata": {"name": "kubelet-config", "namespace": "tenant"}}], {}, NODES, MAX_PODS, None),
        ([SHARED | {"metadata": {"name": "backup"}}], {}, NODES, MAX_PODS, None),
        ([with_status(CP, capacity={"pods": "110"})], {}, OWN, "machine", None),
        ([with_status(CP, capacity={"pods": "150"}), SHARED], {}, OWN, "machine", None),
        ([with_status(CP, capacity={"pods": "110"}), SHARED], {}, OWN, MAX_PODS, 110),
        (
            [with_status(CP, capacity={"pods": "150"}), SHARED, kubelet_flags(max_pods=200)],
            {},
            OWN,
            "machine/kubelet",
            {"extraArgs": {"max-pods": "150"}},
        ),
        ([node("cp-1", "10.0.0.11", taints=[TAINT])], {}, OWN, "machine", {"nodeTaints": {"dedicated": ":NoExecute"}}),
        (
            [node("w-1", "10.0.0.21", control_plane=False, taints=[TAINT | {"timeAdded": "2026-01-01T00:00:00Z"}])],
            {},
            "patches/node/w-1/71-corp-kubeadm.yaml.j2",
            "machine/kubelet/extraConfig/registerWithTaints",
            [TAINT],
        ),
        ([node("cp-1", "10.0.0.11", taints=[TAINT])], {}, STACK, SCHEDULING, True),
        ([init(nodeRegistration={"taints": []})], {}, STACK, SCHEDULING, True),
        ([init(nodeRegistration={})], {}, STACK, SCHEDULING, None),
        (
            [CP, node("cp-2", "10.0.0.12", taints=[{"key": ROLE, "effect": "NoSchedule"}])],
            {"waive": "nodes.taints"},
            STACK,
            SCHEDULING,
            False,
        ),
        ([with_status(CP, nodeInfo={"architecture": "amd64"})], {}, STACK, "architecture", None),
        (
            [api_server(), etcd("3.6.6")],
            {},
            STACK,
            "kubeadm/nodes",
            [{"name": None, "role": "controlplane", "address": "10.0.0.11"}],
        ),
        ([api_server()], {}, STACK, "kubeadm/upTo", "talos-1"),
        ([node("a" * 63, "10.0.0.11")], {}, STACK, "nodes/0/name", "a" * 57 + "-talos"),
        ([cloud_node("node-1", 21)], {}, STACK, "nodes/0/name", "node-1"),
    ],
)
def test_setting_is_written(documents: list[Json], changes: Json, file: str, path: str, expected: Any) -> None:
    assert written(conversion_of(*documents, **changes), file, path) == expected


def test_machine_has_the_internal_ipv4_address_of_its_node() -> None:
    pairs = [("ExternalIP", "192.0.2.1"), ("Hostname", "cp-1"), ("InternalIP", "fd00::1"), ("InternalIP", "10.0.0.11")]
    old = with_status(CP, addresses=[{"type": kind, "address": address} for kind, address in pairs])
    assert written(conversion_of(old), STACK, "kubeadm/nodes/0/address") == "10.0.0.11"


def unlabeled(*, provider: bool, **labels: str) -> Json:
    old = cloud_node("master-1", 11)
    old["metadata"]["labels"] = {ROLE: "", **labels}
    return old if provider else old | {"spec": {}}


def cloud_conf(text: str) -> Json:
    return {"kind": "Secret", "data": {"cloud.conf": base64.b64encode(text.encode()).decode()}}


MASTER = cloud_node("master-1", 11)
LABELED = unlabeled(provider=False, **MASTER["metadata"]["labels"])
SECRETS = [{"kind": "Secret", "data": {"cloud.conf": "ENC[data]x"}}, cloud_conf("[Global]"), {"kind": "Secret"}]


@cases(
    ("documents", "path", "expected"),
    [
        ([MASTER], "platform/loadBalancerPool", ""),
        ([MASTER, kube_vip(static=True)], "platform/loadBalancerPool", None),
        ([LABELED, cloud_node("node-1", 21)], "platform/loadBalancerPool", None),
        *(([LABELED], path, None) for path in ("kubeadm/nodes/0/server", "platform/region")),
        *(([LABELED], f"nodes/0/{key}", None) for key in ("flavor", "availabilityZone")),
        ([unlabeled(provider=True)], "nodes/0/flavor", None),
        ([MASTER, cloud_node("node-1", 21, **{"topology.kubernetes.io/region": "Two"})], "platform/region", None),
        (
            [*SECRETS, cloud_conf(f"auth-url={AUTH_URL}"), cloud_conf("auth-url=https://a")],
            "platform/authUrl",
            AUTH_URL,
        ),
        ([cloud_conf("auth-url=https://me:hunter2@cloud.example.net")], "platform/authUrl", None),
    ],
)
def test_openstack_settings_come_only_from_the_cloud(documents: list[Json], path: str, expected: Any) -> None:
    assert written(conversion_of(*documents, platform="openstack"), STACK, path) == expected


@cases(("labels", "waits"), [({}, None), ({"node.kubernetes.io/instance-type": "cx22"}, True)])
def test_instance_type_shows_the_cloud_controller_of_another_cloud(labels: Json, waits: bool | None) -> None:
    old = unlabeled(provider=False, **labels) | {"spec": {"providerID": "hcloud://1"}}
    assert written(conversion_of(old), NODES, "cluster/externalCloudProvider/enabled") is waits
    assert written(conversion_of(unlabeled(provider=True)), NODES, "cluster/externalCloudProvider/enabled") is True
    assert written(conversion_of(LABELED), NODES, "cluster") is None


VOLUME = {"name": "own", "hostPath": "/srv/own", "mountPath": "/own"}
MOUNTED = edited(api_server(), [{"name": "own", "hostPath": {"path": "/srv/own"}}], volumeMounts=[VOLUME])


@cases(
    ("documents", "changes", "name"),
    [
        ([], {"controlPlaneEndpoint": "localhost"}, "controlPlaneEndpoint"),
        ([MOUNTED], {}, "apiServer.extraVolumes.own"),
        ([MOUNTED], {"apiServer__extraVolumes": [VOLUME]}, "apiServer.extraVolumes.own"),
        ([edited(api_server(), env=[{"name": "A", "valueFrom": {}}])], {}, "apiServer.extraEnvs.A"),
        ([api_server("--v=2"), api_server(), api_server("--v=3")], {}, "apiServer.v.differs"),
        (
            [admission({"name": "Hook", "path": "a.yaml"}, QUOTA)],
            ADMITS,
            "apiServer.admission-control-config-file.Hook",
        ),
        ([], ADMITS, "apiServer.admission-control-config-file"),
        ([], SCHEDULES, "scheduler.config"),
        (
            [{"kind": "Policy", "apiVersion": "kyverno.io/v1"}],
            api_flags(audit_policy_file="/etc/audit.yaml"),
            "apiServer.audit-policy-file",
        ),
        (
            [],
            {"controllerManager__extraArgs": arguments(flex_volume_plugin_dir="/opt/flex")},
            "controllerManager.flex-volume-plugin-dir",
        ),
        ([kubelet_flags(root_dir="/srv/kubelet")], {}, "kubelet.root-dir"),
        ([kubelet(tlsCertFile="/etc/own.crt")], {}, "kubelet.tlsCertFile"),
        ([kubelet(clusterDomain="other.test")], {}, "kubelet.clusterDomain"),
        ([kubelet(protectKernelDefaults=False)], {}, "kubelet.protectKernelDefaults"),
        ([kubelet(rotateCertificates=False)], {}, "kubelet.rotateCertificates"),
        ([kubelet(port=10255)], {}, "kubelet.port"),
    ],
)
def test_setting_is_rejected_until_it_is_waived(documents: list[Json], changes: Json, name: str) -> None:
    refused = conversion_of(*documents, **changes)
    assert ([finding.check for finding in refused.unsupported], refused.files) == ([name], {})
    assert STACK in conversion_of(*documents, waive=name, **changes).files


def extender(**settings: Any) -> Json:
    return {"kind": "KubeSchedulerConfiguration", "extenders": [settings]}


@cases(
    ("documents", "changes"),
    [
        ([kubelet_flags(bootstrap_token="hunter2")], {}),
        ([kubelet_flags(manifest_url="https://a.test/pods?token=hunter2")], {}),
        ([kubelet(staticPodURL="https://a.test/pods?key=hunter2")], {}),
        ([kubelet(staticPodURL="https://me:hunter2@a.test/pods")], {}),
        ([kubelet(staticPodURLHeader={"X-Own": ["hunter2"]})], {}),
        ([extender(tlsConfig={"keyData": "hunter2"})], SCHEDULES),
        ([extender(pem="-----BEGIN " + "PRIVATE KEY-----\nhunter2")], SCHEDULES),
        ([admission({"name": "Hook", "configuration": {"password": "hunter2"}})], ADMITS),
        ([{"kind": "Policy", "apiVersion": "audit.k8s.io/v1", "token": "hunter2"}], api_flags(audit_policy_file="/a")),
    ],
)
def test_secret_is_neither_written_nor_shown(documents: list[Json], changes: Json) -> None:
    refused = conversion_of(*documents, **changes)
    (finding,) = refused.unsupported
    waived = conversion_of(*documents, waive=finding.check, **changes)
    assert "appears to contain a secret" in finding.message and waived.files
    assert "hunter2" not in repr([refused, waived])
    assert waived.carried == conversion_of().carried, "the dropped setting is not reported as kept"


def test_secret_of_kube_proxy_is_not_reported_as_kept() -> None:
    document = proxy(ipvs={"scheduler": "https://me:hunter2@a.test"})
    waived = conversion_of(document, waive="proxy.extraArgs.ipvs-scheduler")
    assert "hunter2" not in repr(waived.carried)


def test_empty_setting_is_no_secret() -> None:
    assert conversion_of(extender(tlsConfig={"keyData": ""}), **SCHEDULES).files


CILIUM = workload(name="cilium")
PROXY_POD = {"kind": "Pod", "metadata": {"labels": {"k8s-app": "kube-haproxy"}}}
ZONED = unlabeled(provider=False, **{"topology.kubernetes.io/zone": "a"}) | {"spec": {"providerID": "hcloud://1"}}


@cases(
    ("documents", "changes", "line"),
    [
        ([], {"controlPlaneEndpoint": "lb-apiserver.kubernetes.local"}, "Talos nodes need it in DNS"),
        ([], api_flags(tls_min_version="VersionTLS12"), "Talos sets this itself"),
        ([], {"apiServer__certSANs": ["0.0.0.0"]}, "0.0.0.0: dropped because no node can have"),
        ([], {"etcd__local__extraArgs": arguments(name="cp-1")}, "Talos derives this for each"),
        ([etcd("3.6.6")], {"etcd__local__extraArgs": arguments(name="cp-1")}, "Talos derives this for each"),
        ([], {"etcd__local__extraArgs": arguments(data_dir="/srv/etcd")}, "Talos always uses /var/lib/etcd"),
        ([edited(etcd("3.6.6"), resources=LIMITS)], {}, "limits memory 4Gi*etcd runs as a system service"),
        ([], {"apiServer__extraVolumes": [VOLUME | {"hostPath": "/etc/pki/tls"}]}, "TrustedRootsConfig"),
        ([PROXY_POD], {}, "Talos nodes reach the API through KubePrism"),
        ([proxy()], {"proxy__disabled": True}, "the cluster has no kube-proxy"),
        ([config_map("coredns", Corefile=".:53 {}")], {}, "ConfigMap*the Corefile is not kubeadm's default"),
        ([], {"dns__disabled": True}, "dns.disabled*the Corefile is not kubeadm's default"),
        ([kube_vip(static=True, svc_enable="true")], {}, "also announces Services, so it must become a DaemonSet"),
        ([kube_vip(static=True, bgp_enable="true")], {}, "with ARP, so kube-vip must become a DaemonSet"),
        ([SHARED], KUBESPRAY, "pass a worker's copy"),
        ([kubelet_flags(node_labels="a=b")], {}, "taken from the Node"),
        ([kubelet(serverTLSBootstrap=True)], {}, "requests a serving certificate"),
        ([kubelet_flags(rotate_server_certificates=True)], {}, "requests a serving certificate"),
        ([node("cp-1.test", "10.0.0.11", control_plane=False)], {}, "becomes cp-1, without the domain"),
        ([ZONED], {}, "create the Talos node in this zone, or pods may not reach their volumes"),
    ],
)
def test_change_is_reported_only_if_it_applies(documents: list[Json], changes: Json, line: str) -> None:
    assert count(conversion_of(*documents, **changes).changed, line) == 1
    assert count(conversion_of().changed, line) == 0


@cases(
    ("documents", "changes", "line"),
    [
        ([bound_to(8443)], {}, "bindPort = 8443: cluster.controlPlane.localAPIServerPort"),
        ([], api_flags(secure_port="8443"), "secure-port = 8443: cluster.controlPlane.localAPIServerPort"),
        ([], api_flags(allow_privileged="true"), "is kubeadm's default and needs no patch"),
        ([], {"scheduler__extraEnvs": [{"name": "GOGC", "value": "50"}]}, "GOGC: cluster.scheduler.env"),
        ([edited(api_server(), resources=LIMITS)], {}, "cluster.apiServer.resources"),
        ([admission(QUOTA)], ADMITS, "cluster.apiServer.admissionControl"),
        ([extender()], SCHEDULES, "cluster.scheduler.config"),
        (
            [],
            {"controllerManager__extraArgs": arguments(flex_volume_plugin_dir=FLEX)},
            "the controller manager's default",
        ),
        ([], {"etcd__local__extraArgs": arguments(listen_metrics_urls="http://10.0.0.11:2381")}, "node's own address"),
        ([keys("[secrets: aescbc key1]")], ENCRYPTS, "from the stack secret kubeadmAescbcEncryptionSecret"),
        ([kube_vip(static=True)], {}, "10.0.0.5: network.vip in the stack file"),
        ([kube_vip(static=False)], {}, "keeps it, so leave out network.vip"),
        ([CILIUM, cilium_config(**GENEVE)], {}, "network.cniPorts in the stack file, for *6081/udp"),
        ([kubelet_flags(v=2)], {}, "2: machine.kubelet.extraArgs.v"),
        ([kubelet(clusterDNS=["169.254.20.10"])], {}, "machine.kubelet.clusterDNS"),
        ([kubelet(registryPullQPS=0)], {}, "machine.kubelet.extraConfig.registryPullQPS"),
        ([kubelet(protectKernelDefaults=True)], {}, "is also what Talos sets"),
        ([kubelet(seccompDefault=True)], {}, "machine.kubelet.defaultRuntimeSeccompProfileEnabled"),
        ([with_status(CP, capacity={"pods": "250"})], {}, "250: machine.kubelet.extraConfig.maxPods"),
        ([node("cp-1", "10.0.0.11", taints=[TAINT])], {}, "NoExecute*machine.nodeTaints"),
        ([init(nodeRegistration={"taints": []})], {}, f"true: {SCHEDULING}"),
        ([], {"proxy__disabled": True}, "true: network.kubeProxy"),
        *(
            ([MASTER, cloud_conf(f"auth-url={AUTH_URL}")], {"platform": "openstack"}, line)
            for line in ("server in kubeadm", "availabilityZone in", "flavor in", "platform.region", "platform.authUrl")
        ),
    ],
)
def test_report_says_where_a_setting_is_kept(documents: list[Json], changes: Json, line: str) -> None:
    assert count(conversion_of(*documents, **changes).carried, line) == 1


@cases(
    ("documents", "changes", "line"),
    [
        ([], api_flags(anonymous_auth="true"), "anonymous health checks fail"),
        ([], {"controllerManager__extraArgs": arguments(controllers="*")}, "no bootstrapsigner"),
        ([kubelet(systemReserved={"cpu": "1"})], {}, "fits slightly fewer pods"),
        ([kubelet_flags(system_reserved="cpu=1")], {}, "fits slightly fewer pods"),
        ([kubelet()], {}, "no KubeletConfiguration was provided"),
    ],
)
def test_default_of_talos_is_reported_unless_it_is_overridden(documents: list[Json], changes: Json, line: str) -> None:
    assert count(conversion_of(*documents, **changes).changed, line) == 0
    assert count(conversion_of().changed, line) == 1


@cases(
    ("documents", "changes"),
    [
        ([], KUBESPRAY),
        ([], {"featureGates": {}}),
        ([CILIUM, cilium_config()], {}),
        ([], {"etcd__local__dataDir": "/var/lib/etcd"}),
        ([edited(api_server(), resources={"requests": {"cpu": "250m"}})], {}),
        ([config_map("kube-proxy", **{"kubeconfig.conf": "a: [", "count": 3})], {}),
        ([{"kind": "List", "items": ["text", {"no": "kind"}]}], {}),
    ],
)
def test_usual_input_adds_no_change_and_no_patch(documents: list[Json], changes: Json) -> None:
    def outcome(conversion: Conversion) -> object:
        patches = {name: text for name, text in conversion.files.items() if name != STACK}
        return [line.description for line in conversion.changed if "PKI" not in line.description], patches

    assert outcome(conversion_of(*documents, **changes)) == outcome(conversion_of())


@cases(
    ("documents", "changes", "expected"),
    [
        ([], {"networking__podSubnet": "10.0.0.0/16,pods"}, "networking.podSubnet: *is not a list of subnets"),
        ([], {"networking__serviceSubnet": "10.0.0.0/33"}, "networking.serviceSubnet: *is not a list of subnets"),
        ([], {"controlPlaneEndpoint": "https://lb.example.net:6443"}, "controlPlaneEndpoint: *is not a host"),
        ([], {"controlPlaneEndpoint": "lb.example.net:https"}, "controlPlaneEndpoint: *is not a host"),
        ([], {"controlPlaneEndpoint": "lb.example.net:0"}, "controlPlaneEndpoint: *is not a host"),
        ([], {"controlPlaneEndpoint": "lb.example.net:65536"}, "controlPlaneEndpoint: *is not a host"),
        ([], {"scheduler__extraArgs": ["v=2"]}, "scheduler.extraArgs[0]: has no name"),
        ([], {"scheduler__extraArgs": [{"value": "2"}]}, "scheduler.extraArgs[0]: has no name"),
        ([json.loads(configuration())], {}, "exactly one ClusterConfiguration is needed, found: kubeadm.yaml, 1.yaml"),
        ([node("cp-1", "cp-1.test")], {}, "has an InternalIP that is not an IP address"),
        ([node("cp-1", "10.0.0.11", taints=[{"key": "a"}])], {}, "effect: is missing; correct it in the Node cp-1"),
    ],
)
def test_invalid_input_is_rejected(documents: list[Json], changes: Json, expected: str) -> None:
    with pytest.raises(FindingsError) as caught:
        conversion_of(*documents, **changes)
    assert [*map(str, caught.value.findings)] == like(f"*{expected}")


def test_waived_architectures_must_be_filled_in() -> None:
    other = with_status(node("cp-2", "10.0.0.12"), nodeInfo={"architecture": "arm64"})
    files = conversion_of(with_status(CP, nodeInfo={"architecture": "amd64"}), other, waive="nodes.architecture").files
    assert "architecture: # fill in" in files[STACK]


def test_older_corefile_of_kubeadm_lets_talos_take_over_coredns() -> None:
    (default,) = (item for item in objects(CORP / "configmaps.yaml") if item["metadata"]["name"] == "coredns")
    older = re.sub(r"cache 30 \{[^}]*\}", "cache 30", default["data"]["Corefile"])
    assert written(conversion_of(config_map("coredns", Corefile=older)), CONTROL_PLANES, "cluster/coreDNS") is None
    disabled = conversion_of(default, dns__disabled=True)
    assert written(disabled, CONTROL_PLANES, "cluster/coreDNS") == {"disabled": True}
