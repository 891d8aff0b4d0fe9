"""What each preflight check reports, how severe that is, which object a waiver names, and what passes."""

from typing import Any

import pytest

from talos_stacks.machinery.releases.versions import Version
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.preflight import remediation_files
from tests.e2e.support.rehearsal import example_topology
from tests.machineconfig.cilium_stacks import DEFAULT_POOL, IPSEC, NATIVE, cilium_config
from tests.migration.kubeadm.clusters import arguments
from tests.migration.kubeadm.documents import (
    BUDGET,
    CP,
    api_server,
    certificate,
    checked,
    etcd,
    evidence,
    inspected,
    like,
    node,
    token,
    workload,
)
from tests.migration.kubeadm.openstack import ID, SERVICE
from tests.topology.stacks import valid

pytestmark = pytest.mark.slow

Json = dict[str, Any]
cases = pytest.mark.parametrize
ROLE = "node-role.kubernetes.io/control-plane"
CP_2, WORKER = node("cp-2", "10.0.0.12"), node("w-1", "10.0.0.21", control_plane=False)
FIREWALL = {"talosApi": "192.168.1.0/24"}


def stack(network: Json | None = None, waive: str = "", **keys: Any) -> Json:
    """Return a stack with the endpoint and the networks of the minimal cluster."""
    raw = valid("kubeadm") | {"endpoint": "https://lb.example.net:6443", **keys}
    raw["network"] |= {"podSubnets": ["10.203.0.0/16"], "serviceSubnets": ["10.202.0.0/16"], "dnsDomain": "corp.test"}
    raw["network"] |= network or {}
    if waive:
        raw["kubeadm"]["waivers"] = [{"check": waive, "reason": "decided"}]
    return raw


def finished(raw: Json) -> Json:
    """Return a stack without its migration."""
    nodes = [{key: value for key, value in entry.items() if key != "replaces"} for entry in raw["nodes"]]
    return {key: value for key, value in raw.items() if key != "kubeadm"} | {"nodes": nodes}


def talos(minor: int, patch: int = 9) -> Json:
    return {"target": {"talos": Version(1, minor, patch)}}


def with_metadata(item: Json, **metadata: Any) -> Json:
    return item | {"metadata": item.get("metadata", {}) | metadata}


def with_spec(item: Json, **spec: Any) -> Json:
    return item | {"spec": item.get("spec", {}) | spec}


def variables(**values: str) -> Json:
    return {"env": [{"name": name, "value": value} for name, value in values.items()]}


def static_pod(name: str, container: Json | None = None, **labels: str) -> Json:
    metadata = {"namespace": "apps", "name": name, "labels": labels}
    return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [{"name": name, **(container or {})}]}}


PROXY = static_pod("nginx-proxy", **{"k8s-app": "kube-nginx"})


def kube_vip(*, static: bool = False, **settings: str) -> Json:
    container = {"name": "kube-vip", **variables(**{"cp_enable": "true", "address": "192.168.1.120", **settings})}
    return static_pod("kube-vip", container) if static else workload(name="kube-vip", container=container)


@cases(
    ("conditions", "expected"),
    [
        ({"MemoryPressure": "Unknown", "Ready": "True"}, []),
        ({"Ready": "False"}, []),
        ({"MemoryPressure": "False", "Ready": "Unknown"}, ["unknown@cp-1 *is unreachable"]),
    ],
)
def test_only_a_silent_kubelet_is_unreachable(conditions: Json, expected: list[str]) -> None:
    status = CP["status"] | {"conditions": [{"type": kind, "status": value} for kind, value in conditions.items()]}
    assert checked("nodes", CP | {"status": status}) == like(*expected)


def test_annotations_of_other_tools_are_not_those_of_cluster_api() -> None:
    assert checked("cluster-api", with_metadata(CP, annotations={"node.alpha.kubernetes.io/ttl": "0"})) == []


@cases(
    ("documents", "expected"),
    [
        ([], ["unknown@ *not checked on any control plane node"]),
        ([api_server(), etcd("3.6.6")], ["unknown@ *not checked on 10.0.0.11;"]),
        ([CP, api_server(), evidence("cp-1")], ["unknown@ *not checked on cp-1;"]),
        ([CP, CP_2, evidence("cp-2", synchronized="yes")], ["unknown@ *not checked on cp-1;"]),
        ([CP, evidence("cp-1", synchronized="no")], ["error@cp-1 *not synchronized"]),
        ([CP, WORKER, evidence("CP-1", synchronized="yes")], []),
    ],
)
def test_clocks(documents: list[Json], expected: list[str]) -> None:
    assert checked("clock", *documents) == like(*expected)


def reaches(source: str, address: str, answers: Json | None = None) -> Json:
    ports = dict.fromkeys(("2379", "2380", "6443", "10250"), "open") | (answers or {})
    return evidence(source, reaches={f"{address}:{port}": answer for port, answer in ports.items() if answer})


INBOUND, OUTBOUND = reaches("probe", "10.0.0.11"), reaches("cp-1", "10.0.0.31")
NO_INBOUND, NO_OUTBOUND = "unknown@ *from the Talos nodes' network to ", "unknown@ *to the Talos nodes' network from "


@cases(
    ("documents", "expected"),
    [
        ([], [NO_INBOUND + "the control plane nodes"]),
        ([CP, INBOUND, OUTBOUND], []),
        ([CP, INBOUND], [NO_OUTBOUND + "cp-1;"]),
        ([api_server()], [NO_INBOUND + "10.0.0.11:2379", NO_OUTBOUND + "10.0.0.11;"]),
        ([CP, WORKER, INBOUND, OUTBOUND], [NO_INBOUND + "w-1:10250;"]),
        ([CP, reaches("cp-1", "10.0.0.11")], [NO_INBOUND + "cp-1:2379", NO_OUTBOUND + "cp-1;"]),
        ([CP, INBOUND, reaches("cp-1", "10.0.0.31", {"2380": None})], [NO_OUTBOUND + "cp-1;"]),
        ([CP, INBOUND, reaches("cp-1", "10.0.0.31", {"2380": "blocked"})], ["error@cp-1 *connect to 10.0.0.31:2380"]),
        ([CP, OUTBOUND, reaches("probe", "10.0.0.11", {"6443": "blocked"})], ["error@cp-1 *connect to cp-1:6443"]),
    ],
)
def test_ports_between_the_machines(documents: list[Json], expected: list[str]) -> None:
    assert checked("node-ports", *documents) == like(*expected)


@cases(
    ("documents", "own", "expected"),
    [
        ([token() | {"type": "Opaque"}], "", ["unknown@ *no bootstrap token was provided"]),
        ([{"kind": "SecretList"}], "", ["error@ *there is no bootstrap token, *; waive this here"]),
        ([token()], "zzzzzz", ["error@ *there is no bootstrap token zzzzzz, *join; generate a Secret"]),
        ([token()], "abcdef", []),
        ([token(token_id="zzzzzz"), token(expiration="2026-01-01T00:00:00Z")], "abcdef", ["error@ *expired on"]),
        ([token(expiration="2026-12-01T00:00:00Z")], "", ["error@ *expired on 2026-12-01"]),
        ([token(expiration="2026-12-01T01:00:00+02:00")], "", ["error@ *expired on"]),
        ([token(expiration="tomorrow")], "", ["error@ *expired on"]),
        ([token(expiration="2026-12-02T00:00:00")], "", ["warning@ *expires within a day"]),
        ([token(expiration="2026-12-02T00:00:01Z")], "", []),
        ([token(expiration="2026-12-01T08:00:00Z"), token()], "", []),
        ([token() | {"data": {"token-id": "ENC[AES256_GCM,data:abc]"}}], "abcdef", ["error@ *there is no bootstrap"]),
    ],
)
def test_bootstrap_token(documents: list[Json], own: str, expected: list[str]) -> None:
    assert checked("bootstrap-token", *documents, target={"token": own}) == like(*expected)


SERVED = ("kubernetes.default.svc", "localhost", "127.0.0.1")
PREDATES = "unknown@ *the certificate of "


@cases(
    ("documents", "expected"),
    [
        ([], [PREDATES + "the control plane nodes may"]),
        ([certificate(*SERVED)], []),
        ([CP, certificate("10.0.0.11", *SERVED)], []),
        ([CP, CP_2, certificate("cp-1", *SERVED)], [PREDATES + "cp-2 may"]),
        ([CP, certificate("cp-1", "localhost", "127.0.0.1")], [PREDATES + "cp-1 may"]),
        ([CP, "-----BEGIN CERTIFICATE-----\ncut off", evidence("cp-1")], [PREDATES + "cp-1 may"]),
        ([CP, evidence("cp-1", certificate=certificate("cp-1", *SERVED))], []),
        (
            [CP, CP_2, certificate("cp-1", *SERVED), certificate("10.0.0.12", *SERVED[:2])],
            ["error@cp-2 *lacks 127.0.0.1;"],
        ),
    ],
    ids=["none", "no Nodes", "by address", "one of two", "of etcd", "damaged", "in evidence", "one lacks a name"],
)
def test_api_server_certificates(documents: list[object], expected: list[str]) -> None:
    assert checked("api-certificate", *documents, apiServer__certSANs=["localhost", "127.0.0.1"]) == like(*expected)


def test_only_the_command_asks_for_the_file_with_the_encryption_keys() -> None:
    flag = {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/keys.yaml")}
    assert checked("encryption-keys", **flag) == like("unknown@ *pass that file too")
    assert checked("encryption-keys", stack=stack(), **flag) == like("unknown@ *keep its keys out of the project")


@cases(
    ("documents", "expected"),
    [
        ([api_server("--etcd-servers=https://localhost:2379,https://[::1]:2379")], []),
        ([api_server("--etcd-servers=https://localhost:2379,https://10.0.0.5:2379")], ["error@ *is an external etcd"]),
        ([api_server(), etcd("3.6.6")], []),
        ([etcd("3.6.6", "--advertise-client-urls=https://10.0.0.11:2379")], []),
        ([api_server(), etcd("3.6.6", "--advertise-client-urls=https://a:2379,https://10.0.0.11:2379")], []),
        ([api_server(), etcd("3.6.6", "--advertise-client-urls=https://10.0.0.11:4001")], ["error@ *with port 2379"]),
    ],
)
def test_location_of_etcd(documents: list[Json], expected: list[str]) -> None:
    assert checked("etcd-stacked", *documents) == like(*expected)


@cases(
    ("endpoints", "sans", "expected"),
    [
        (["https://10.0.0.11:2379"], ["10.0.0.11"], "runs on the control plane nodes*take a snapshot"),
        (["https://10.0.0.11:2379", "https://10.0.0.5:2379"], ["10.0.0.11"], "is an external etcd"),
        ([], ["10.0.0.11"], "is an external etcd"),
    ],
)
def test_etcd_at_the_addresses_in_the_certificate_is_local(endpoints: list[str], sans: list[str], expected: str):
    found = checked("etcd-stacked", etcd__external={"endpoints": endpoints}, apiServer__certSANs=sans)
    assert found == like(f"error@ *{expected}")


@cases(
    ("documents", "options", "expected"),
    [
        ([etcd("3.5.21")], talos(10), ["error@ *; upgrade one member at a time"]),
        ([etcd("3.5.21")], talos(13), ["error@ *; upgrade one member at a time"]),
        ([etcd("3.5.21")], talos(14), ["error@ *; migrate to Talos *v1.10*v1.13 first"]),
        ([etcd("3.6.6")], talos(10), ["error@ *; migrate to Talos v1.11*v1.14"]),
        ([etcd("3.3.27")], talos(13), ["error@ *; upgrade Kubernetes with kubeadm first"]),
        ([etcd("3.6.6")], talos(99), ["unknown@ *the etcd version of Talos v1.99.9 is unknown"]),
        ([etcd("3.6.6"), etcd("3.6.6"), CP, CP_2, WORKER], {"etcd__local__imageTag": "3.4.13"}, []),
        ([etcd("3.6.6"), api_server(), CP, CP_2], {}, ["unknown@ *etcd manifests of some"]),
        ([CP], {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}}, []),
    ],
)
def test_advice_about_the_etcd_version(documents: list[Json], options: Json, expected: list[str]) -> None:
    assert checked("etcd-version", *documents, **options) == like(*expected)


def etcd_with(**values: str) -> Json:
    pod = etcd("3.5.26")
    pod["spec"]["containers"][0] |= variables(**values)
    return pod


CLEAN = [CP, evidence("cp-1", v2store="No custom content found in v2store.")]


@cases(
    ("documents", "options", "expected"),
    [
        ([], {}, ["unknown@ *not checked on any control plane node"]),
        ([etcd("3.5.26"), CP], talos(99), []),
        ([etcd("latest"), CP], {}, ["unknown@ *not checked on cp-1"]),
        ([etcd("3.5.26"), etcd("3.6.6"), CP], {}, ["unknown@ *not checked on cp-1"]),
        ([CP, evidence("cp-1", v2store="etcdutl: command not found")], {}, ["unknown@ *not checked on cp-1"]),
        ([CP, evidence("cp-1", v2store="detected custom content in v2store")], {}, ["error@cp-1 *custom data"]),
        ([etcd("3.5.26", "--enable-v2"), *CLEAN], {}, ["error@ *v2 API is enabled"]),
        ([etcd_with(ETCD_ENABLE_V2="true"), *CLEAN], {}, ["error@ *v2 API is enabled"]),
        ([etcd("3.5.26", "--enable-v2=false"), etcd_with(ETCD_DEBUG="true"), *CLEAN], {}, []),
    ],
)
def test_v2_store(documents: list[Json], options: Json, expected: list[str]) -> None:
    assert checked("etcd-v2-data", *documents, **options) == like(*expected)


LOCAL_ENDPOINT = "error@controlPlaneEndpoint *is served only by kubeadm machines*(object: controlPlaneEndpoint)"


@cases(
    ("raw", "endpoint", "expected"),
    [
        (stack(), "localhost", [LOCAL_ENDPOINT]),
        (stack(waive="clock"), "localhost", [LOCAL_ENDPOINT]),
        (finished(stack()), "localhost", [LOCAL_ENDPOINT]),
        (stack(waive="networks"), "localhost", []),
        (stack(waive="networks"), None, ["error@controlPlaneEndpoint *is missing"]),
        (stack(waive="networks", endpoint="https://10.0.0.11:6443"), "10.0.0.11", [LOCAL_ENDPOINT]),
    ],
)
def test_endpoint_of_one_machine_blocks_unless_the_stack_replaces_it(raw: Json, endpoint: str, expected: list[str]):
    flag = arguments(token_auth_file="/etc/tokens")
    found = checked("settings", CP, stack=raw, controlPlaneEndpoint=endpoint, apiServer__extraArgs=flag)
    assert found == like(*expected, "error@apiServer.token-auth-file ")


@cases(
    ("changes", "expected"),
    [
        ({"networking__podSubnet": "10.203.0.1/16", "networking__dnsDomain": "Corp.Test"}, []),
        ({"controlPlaneEndpoint": None}, []),
        ({"controlPlaneEndpoint": "localhost"}, []),
        ({"controlPlaneEndpoint": "lb.example.net:8443"}, ["error@controlPlaneEndpoint *uses https://lb.example.net"]),
        ({"networking__podSubnet": None}, ["error@podSubnet *is missing, but"]),
    ],
)
def test_networks(changes: Json, expected: list[str]) -> None:
    assert checked("networks", stack=stack(), **changes) == like(*expected)


@cases(
    ("documents", "version", "expected"),
    [
        ([], "stable-1.33", []),
        ([api_server(), CP], "v1.31.5", ["error@v1.33.5 1.yaml: image: *; set versions.kubernetes to the running"]),
    ],
)
def test_running_kubernetes_version_counts(documents: list[Json], version: str, expected: list[str]) -> None:
    assert checked("kubernetes-version", *documents, stack=stack(), kubernetesVersion=version) == like(*expected)


HEALTH = ["curl", "https://kubernetes.default.svc/readyz"]


@cases(
    ("container", "is_anonymous"),
    [
        ({"startupProbe": {"exec": {"command": HEALTH}}}, True),
        ({"startupProbe": {"exec": {"command": [*HEALTH, "--cert", "a.crt"]}}}, False),
        (variables(URL=HEALTH[1]), True),
        ({"args": ["https://shop.example.net/readyz"]}, False),
        ({"readinessProbe": {"httpGet": {"port": 8080}}}, False),
        ({"readinessProbe": {"httpGet": {"port": 6443, "httpHeaders": [{"name": "Authorization"}]}}}, False),
        ({"readinessProbe": {"httpGet": {"port": 6443, "httpHeaders": [{"name": "Accept", "value": "*/*"}]}}}, True),
    ],
)
def test_anonymous_probes(container: Json, is_anonymous: bool) -> None:
    agent = workload(initContainers=[container])
    assert checked("anonymous-probe", agent) == like("error@apps/agent ") * is_anonymous
    assert checked("anonymous-probe", agent, apiServer__extraArgs=arguments(anonymous_auth="true")) == []


@cases(
    ("documents", "changes", "is_unknown"),
    [
        ([PROXY], {}, True),
        ([kube_vip(cp_enable="false")], {}, True),
        ([kube_vip()], {}, False),
        ([PROXY, static_pod("keepalived")], {}, False),
        ([], {"controlPlaneEndpoint": None}, False),
    ],
)
def test_health_check_is_unknown_only_for_an_outside_balancer(documents: list[Json], changes: Json, is_unknown: bool):
    assert checked("endpoint-health", *documents, **changes) == like("unknown@ ") * is_unknown


DATABASE = with_spec(workload("StatefulSet", "db"), replicas=2)
SELECTOR = {"selector": {"matchLabels": {"app": "db"}}}


@cases(
    ("spec", "others", "blocks"),
    [
        ({"maxUnavailable": "0%"}, [], True),
        ({"maxUnavailable": 1, **SELECTOR}, [DATABASE], False),
        ({"minAvailable": "100%"}, [], True),
        ({"minAvailable": "50%", **SELECTOR}, [DATABASE], False),
        ({"minAvailable": 2, **SELECTOR}, [DATABASE, workload("Deployment", "web")], True),
        ({"minAvailable": 1, **SELECTOR}, [DATABASE], False),
        ({"minAvailable": 2, **SELECTOR}, [with_metadata(DATABASE, namespace="other")], False),
        ({"minAvailable": 2}, [DATABASE], False),
    ],
)
def test_budget_without_a_status(spec: Json, others: list[Json], blocks: bool) -> None:
    found = checked("disruption-budget", with_spec(BUDGET, **spec), *others)
    assert found == like("error@apps/db *; allow one disruption") * blocks


@cases(
    ("status", "expected"),
    [
        ({"expectedPods": 3, "currentHealthy": 3, "desiredHealthy": 2, "disruptionsAllowed": 1}, []),
        ({"expectedPods": 3, "currentHealthy": 3, "desiredHealthy": 3}, ["warning@apps/db *unless its operator"]),
        ({"expectedPods": 1}, ["error@apps/db *wait until all its pods are healthy"]),
    ],
)
def test_status_of_a_budget_takes_precedence(status: Json, expected: list[str]) -> None:
    assert checked("disruption-budget", with_spec(BUDGET, maxUnavailable=0) | {"status": status}) == like(*expected)


def host_path(path: str) -> Json:
    return {"volumes": [{"name": "cache", "emptyDir": {}}, {"name": "data", "hostPath": {"path": path}}]}


@cases(
    ("path", "mounts", "is_lost"),
    [
        ("/", [{"name": "data"}], False),
        ("/var/lib/app", [], True),
        ("/var/lib/app", [{"name": "cache"}, {"name": "data", "readOnly": True}], False),
        ("/var/lib/app", [{"name": "cache", "readOnly": True}, {"name": "data"}], True),
    ],
)
def test_data_in_host_paths(path: str, mounts: list[Json], is_lost: bool) -> None:
    application = workload("Deployment", container={"volumeMounts": mounts}, **host_path(path))
    found = checked("local-volume", application, {"kind": "PersistentVolumeList"})
    assert found == like("error@apps/agent *volumes.data: *would be lost") * is_lost


def test_lost_volume_names_its_claim_and_one_host_only_if_that_is_certain() -> None:
    terms = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["cp-1", "cp-2"]}]}]
    spec = {"local": {}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    volume = {"kind": "PersistentVolume", "metadata": {"name": "a"}, "spec": spec}
    assert checked("local-volume", volume, CP, CP_2) == like("error@a *the data is on the disk of one machine")
    claimed = with_spec(volume, claimRef={"namespace": "shop", "name": "db"})
    assert checked("local-volume", claimed, CP, WORKER) == like("error@a *the data of shop/db is on the disk of cp-1")


POD = {"kind": "Pod", "metadata": {"name": "a"}, "spec": host_path("/etc/kubernetes")}


@cases(
    ("item", "is_checked"),
    [
        (with_metadata(POD, uid="1"), True),
        (POD, False),
        (with_metadata(POD, uid="1", annotations={"kubernetes.io/config.mirror": "1"}), False),
        (with_metadata(POD, uid="1", ownerReferences=[{"kind": "ReplicaSet"}]), False),
        (with_metadata(POD, uid="1", labels={"tier": "control-plane"}), False),
        (with_metadata(POD | {"kind": "Job", "spec": {"template": POD}}, labels={"tier": "control-plane"}), True),
        (POD | {"kind": "CronJob", "spec": {"jobTemplate": {"spec": {"template": POD}}}}, True),
    ],
    ids=["bare pod", "manifest", "mirror pod", "replica", "component", "job", "cron job"],
)
def test_only_pods_that_may_run_on_talos_are_checked(item: Json, is_checked: bool) -> None:
    found = checked("host-path", item, {"kind": "DaemonSetList"})
    assert found == like("error@a *has only the kubelet's files on Talos") * is_checked


def test_cloud_provider_and_cinder() -> None:
    waiting = with_spec(CP_2, taints=[{"key": "node.cloudprovider.kubernetes.io/uninitialized"}])
    tainted, flag = with_spec(CP, taints=[{"key": ROLE}]), "controllerManager__extraArgs"
    found = checked("cloud-provider", tainted, waiting, **{flag: arguments(cloud_provider="external")})
    assert found == like("error@cp-2 ", "warning@ *by its name")
    assert checked("cloud-provider", **{flag: arguments(cloud_provider="")}) == []
    drivers = [{"kind": "CSIDriver", "metadata": {"name": name}} for name in ("a.io", "cinder.csi.openstack.org")]
    assert checked("cinder-driver", *drivers) == like("warning@ 2.yaml")


CILIUM = workload(name="cilium")
ON_DELETE = {"updateStrategy": {"type": "OnDelete"}}


@cases(
    ("check", "wrong", "right", "expected"),
    [
        ("cilium-restarts", CILIUM, with_spec(CILIUM, **ON_DELETE), "error@apps/cilium "),
        ("cilium-restarts", CILIUM, workload("Deployment", "cilium"), "error@apps/cilium "),
        (
            "cilium-envoy",
            workload(name="cilium-envoy"),
            with_spec(workload(name="cilium-envoy"), **ON_DELETE),
            "warning@apps/cilium-envoy ",
        ),
        (
            "cilium-endpoint",
            workload(name="cilium", container=variables(KUBERNETES_SERVICE_PORT="7445")),
            workload(name="cilium", container=variables(KUBERNETES_SERVICE_PORT="6443")),
            "error@apps/cilium ",
        ),
        (
            "cilium-cgroup",
            workload(name="cilium", initContainers=[{"name": "mount-cgroup"}]),
            CILIUM,
            "error@apps/cilium ",
        ),
        (
            "cilium-capabilities",
            workload(name="cilium", container={"securityContext": {"capabilities": {"add": ["SYS_BOOT"]}}}),
            workload(name="cilium", container={"securityContext": {"capabilities": {"add": ["SYS_ADMIN"]}}}),
            "error@apps/cilium *requests SYS_BOOT, so",
        ),
        ("cni-ports", workload(name="calico-node"), CILIUM, "warning@apps/calico-node "),
        ("local-api-proxy", PROXY, static_pod("keepalived"), "warning@ *Pod/apps/nginx-proxy"),
        ("longhorn", workload(name="longhorn-manager"), CILIUM, "warning@apps/longhorn-manager "),
    ],
)
def test_add_on_is_reported_until_it_suits_talos(check: str, wrong: Json, right: Json, expected: str) -> None:
    assert (checked(check, wrong), checked(check, right)) == (like(expected), [])


def test_cilium_that_cannot_start_on_the_kernel_blocks_the_migration() -> None:
    old, fixed = (workload(name="cilium", container={"image": f"quay.io/cilium/cilium:v1.19.{n}"}) for n in (7, 8))
    assert checked("cilium-agent", old, **talos(15, 0)) == like("error@apps/cilium *to v1.19.8 or later")
    assert checked("cilium-agent", fixed, **talos(15, 0)) == checked("cilium-agent", old, **talos(14)) == []


def behind_firewall(network: Json | None = None, **firewall: Any) -> Json:
    return stack({"cni": "none", **(network or {})}, firewall=FIREWALL | firewall)


def on_openstack(**platform: Any) -> Json:
    raw = example_topology("takeover")
    raw["platform"] |= platform
    return raw


@cases(
    ("raw", "settings", "expected"),
    [
        (behind_firewall(), None, ["unknown@apps/cilium "]),
        (behind_firewall({"cniPorts": {"udp": [8472]}}), {}, ["warning@apps/cilium *needs 4240/tcp"]),
        (behind_firewall({"cniPorts": {"tcp": [179]}}), {}, ["error@apps/cilium *8472/udp"]),
        (behind_firewall(), IPSEC, ["error@apps/cilium *IPsec"]),
        (behind_firewall(), NATIVE, []),
        (on_openstack(), {}, []),
        (on_openstack(), DEFAULT_POOL, []),
        (behind_firewall(kubelet="10.0.0.0/8"), DEFAULT_POOL, ["error@apps/cilium *10.0.0.0/8"]),
        (behind_firewall(kubernetesApi="10.0.0.0/8"), DEFAULT_POOL, ["error@apps/cilium *10.0.0.0/8"]),
    ],
)
def test_traffic_of_cilium(raw: Json, settings: Json | None, expected: list[str]) -> None:
    documents = [CILIUM] if settings is None else [CILIUM, cilium_config(**settings)]
    assert checked("cilium-traffic", *documents, stack=raw) == like(*expected)


@cases(
    ("raw", "blocks"),
    [
        (stack({"cni": "none"}), False),
        (behind_firewall(), True),
        (behind_firewall({"cniPorts": {"tcp": [179]}}), False),
    ],
)
def test_calico_blocks_behind_a_firewall_without_its_ports(raw: Json, blocks: bool) -> None:
    assert checked("cni-ports", workload(name="calico-node"), stack=raw) == like("error@apps/calico-node ") * blocks


def opening(port: int) -> Json:
    return behind_firewall(workloads={"web": {"tcp": [port]}})


def group(first: int, last: int | None) -> Json:
    rule = {"direction": "ingress", "ethertype": "IPv4", "port_range_min": first, "port_range_max": last}
    return {"kind": "SecurityGroup", "id": f"{ID}94", "security_group_rules": [rule]}


INTERNAL = with_spec(SERVICE, ports=[{"port": 80}])
WITH_GROUP = on_openstack(securityGroups=[f"{ID}94"])


@cases(
    ("raw", "documents", "expected"),
    [
        (None, [INTERNAL], []),
        (stack(), [], []),
        (behind_firewall(), [], ["unknown@ *no Services were provided"]),
        (behind_firewall(), [INTERNAL], []),
        (opening(30443), [SERVICE], []),
        (opening(30444), [SERVICE], ["error@shop/ingress *which the firewall"]),
        (WITH_GROUP, [SERVICE], ["unknown@shop/ingress *could not be read"]),
        (WITH_GROUP, [SERVICE, group(30443, None)], []),
        (WITH_GROUP, [SERVICE, group(30443, 30443)], []),
        (WITH_GROUP, [SERVICE, group(30442, None)], ["error@shop/ingress *no security group"]),
        (WITH_GROUP, [SERVICE, group(30444, 32767)], ["error@shop/ingress *no security group"]),
    ],
)
def test_node_ports(raw: Json | None, documents: list[Json], expected: list[str]) -> None:
    assert checked("service-ports", *documents, stack=raw) == like(*expected)


@cases(
    ("raw", "expected"),
    [
        (on_openstack(), ["warning@apps/agent *listens on 443/tcp of*list a security group"]),
        (behind_firewall(), ["warning@apps/agent *listens on 443/tcp of*open it in firewall.workloads"]),
        (opening(443), []),
        (None, []),
    ],
)
def test_host_ports(raw: Json | None, expected: list[str]) -> None:
    ingress = workload(container={"ports": [{"containerPort": 8443, "hostPort": 443}, {"containerPort": 9090}]})
    assert checked("host-ports", ingress, stack=raw) == like(*expected)


LOCALHOST = variables(KUBERNETES_SERVICE_HOST="localhost")
ON_CONTROL_PLANES = {"matchExpressions": [{"key": "a", "operator": "Exists"}, {"key": ROLE, "operator": "Exists"}]}


@cases(
    ("terms", "blocks"),
    [
        ([ON_CONTROL_PLANES], False),
        ([], True),
        ([ON_CONTROL_PLANES, {"matchFields": []}], True),
        ([{"matchExpressions": [{"key": ROLE, "operator": "DoesNotExist"}]}], True),
        ([{"matchExpressions": [{"key": "kubernetes.io/os", "operator": "In"}]}], True),
    ],
)
def test_local_api_address_passes_with_an_affinity_to_control_planes(terms: list[Json], blocks: bool) -> None:
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}}}
    found = checked("local-api-address", workload(container=LOCALHOST, affinity=affinity))
    assert found == like("error@apps/agent *has localhost:6443 as") * blocks


def config_map(name: str, **data: str) -> Json:
    values = data or {"api": "https://127.0.0.1:6443"}
    return {"kind": "ConfigMap", "metadata": {"namespace": "apps", "name": name}, "data": values}


def reading(name: str, kind: str = "DaemonSet", **pod: Any) -> Json:
    return workload(kind, volumes=[{"configMap": {"name": name}}], **pod)


EDIT = "lb.example.net:6443 with `kubectl -n apps edit configmap own`"
OWN = config_map("own")


@cases(
    ("documents", "expected"),
    [
        ([workload(containers=[LOCALHOST, {}])], []),
        ([workload(containers=[LOCALHOST, LOCALHOST], hostNetwork=True)], ["error@apps/agent "]),
        ([reading("own"), OWN], []),
        ([reading("own", hostNetwork=True)], []),
        ([reading("own", hostNetwork=True, nodeSelector={ROLE: ""}), OWN], []),
        (
            [reading("own", hostNetwork=True, nodeSelector={ROLE: ""}), reading("own", "Job", hostNetwork=True), OWN],
            [f"error@apps/own *{EDIT}, then run `kubectl -n apps rollout restart daemonset/agent`"],
        ),
        (
            [reading("own", hostNetwork=True), config_map("own", kubeconfig="server: https://localhost:8443")],
            ["error@apps/own *has localhost:8443 as"],
        ),
        ([reading("kube-proxy")], ["unknown@apps/kube-proxy "]),
        ([reading("kube-proxy"), {"kind": "ConfigMapList"}], []),
        ([reading("kube-proxy"), config_map("kube-proxy", api="https://lb.example.net:6443")], []),
    ],
)
def test_loopback_address_counts_only_where_it_means_the_node(documents: list[Json], expected: list[str]) -> None:
    assert checked("local-api-address", *documents) == like(*expected)


def test_advice_for_a_loopback_address_has_no_unusable_parts() -> None:
    (found,) = checked("local-api-address", config_map("kube-proxy"), controlPlaneEndpoint="localhost")
    assert found.endswith("change it to the new controlPlaneEndpoint with `kubectl -n apps edit configmap kube-proxy`")


def with_links(raw: Json, index: int, **keys: Any) -> Json:
    raw["nodes"][index] |= keys
    return raw


def on_a_vlan() -> Json:
    raw = stack({"interface": None, "exactAddresses": True})
    raw["platform"]["link"] = {"name": "eno1", "vlan": {"id": 110}}
    for index in range(3):
        with_links(raw, index, otherLinks={"eno2": {"vlans": [{"id": 30, "addresses": [f"10.30.0.1{index}/24"]}]}})
    return raw


def exact(**keys: Any) -> Json:
    return stack({"exactAddresses": True}, **keys)


def paused(raw: Json) -> Json:
    raw["kubeadm"]["upTo"] = "cp-1"
    return raw


LACKS = "error@apps/kube-vip *the stack file gives "


@cases(
    ("raw", "link", "expected"),
    [
        *((on_a_vlan(), link, []) for link in ("eno1", "eno1.110", "eno2", "eno2.30")),
        (on_a_vlan(), "eno1.30", [LACKS + "cp-1, cp-2 and cp-3 no"]),
        (with_links(exact(), 3, interface="eno2"), "eno1", []),
        (paused(with_links(exact(), 2, interface="eno2")), "eno1", [LACKS + "cp-3 no"]),
        (finished(with_links(exact(), 2, interface="eno2")), "eno1", [LACKS + "cp-3 no"]),
        (with_links(exact(), 0, customLinks=True), "eno1", ["warning@apps/kube-vip *names links differently"]),
    ],
)
def test_link_of_kube_vip_must_be_on_every_control_plane_node(raw: Json, link: str, expected: list[str]) -> None:
    assert checked("kube-vip", kube_vip(vip_interface=link), stack=raw) == like(*expected)


@cases(
    ("documents", "raw", "expected"),
    [
        ([kube_vip(static=True, vip_interface="eth0")] * 3, None, ["warning@apps/kube-vip *set network.vip to"]),
        ([kube_vip(static=True)], stack(), ["error@apps/kube-vip *set network.vip to"]),
        ([kube_vip(static=True, address="fd00::1")], None, ["error@apps/kube-vip *only an IPv4 address"]),
        ([kube_vip(static=True, svc_enable="true")], None, ["error@apps/kube-vip *addresses of Services"]),
        ([kube_vip(static=True, cp_enable="false")], stack(), []),
        ([kube_vip(cp_enable="false")], stack(), []),
        ([kube_vip()] * 2, stack(), ["error@apps/kube-vip *exactAddresses"] * 2),
        ([kube_vip()], stack({"vip": "192.168.1.120"}), ["error@apps/kube-vip *remove network.vip"]),
    ],
)
def test_addresses_of_kube_vip(documents: list[Json], raw: Json | None, expected: list[str]) -> None:
    assert checked("kube-vip", *documents, stack=raw) == like(*expected)


EXTENSIONS = {"extensions": ["siderolabs/iscsi-tools", "siderolabs/util-linux-tools"]}


def without_workers(raw: Json) -> Json:
    del raw["nodes"][3], raw["kubeadm"]["nodes"][3]
    return raw


@cases(
    ("raw", "needs"),
    [
        (with_links(stack(images={"default": {}, "storage": EXTENSIONS}), 3, image="storage"), "a data volume"),
        (stack(images={"default": {"schematicId": "a" * 64}}), "a data volume"),
        (without_workers(stack(allowSchedulingOnControlPlanes=True)), "the extensions*and a data volume"),
        (without_workers(stack(allowSchedulingOnControlPlanes=False)), ""),
    ],
)
def test_longhorn_needs_only_the_nodes_that_run_pods(raw: Json, needs: str) -> None:
    found = checked("longhorn", workload(name="longhorn-manager"), stack=raw)
    assert found == like(f"warning@*Longhorn needs {needs}") * bool(needs)


def on_proxmox() -> Json:
    raw = stack(platform=example_topology("homelab")["platform"])
    del raw["network"]["interface"]
    for entry in raw["nodes"]:
        del entry["installDisk"]
        entry |= {"cores": 2, "memory": 4096}
    return with_links(raw, 3, address="192.168.1.124")


def in_zone(name: str) -> Json:
    return with_metadata(node(name, "192.168.1.13"), labels={"topology.kubernetes.io/zone": "pve7"})


@cases(
    ("raw", "old", "warns"),
    [
        (paused(on_proxmox()), in_zone("master-3"), True),
        (on_proxmox(), in_zone("unlisted"), False),
        (on_proxmox(), node("master-3", "192.168.1.13"), False),
        (on_proxmox(), with_spec(in_zone("master-3"), providerID="proxmox://a/100"), False),
        (finished(on_proxmox()), in_zone("master-3"), False),
        (stack(), in_zone("master-3"), False),
        (None, in_zone("master-3"), False),
    ],
)
def test_zone_for_the_proxmox_driver(raw: Json | None, old: Json, warns: bool) -> None:
    driver = {"kind": "CSIDriver", "metadata": {"name": "csi.proxmox.sinextra.dev"}}
    assert checked("proxmox-zone", driver, old, stack=raw) == like("warning@master-3 *cp-3 gets the zone pve7") * warns
    assert checked("proxmox-zone", with_metadata(driver, name="other.io"), old, stack=raw) == []


@cases(("envoy", "expected"), [([], {"enabled": False}), ([workload(name="cilium-envoy")], ON_DELETE)])
def test_helm_values_neither_install_nor_restart_envoy(envoy: list[Json], expected: Json) -> None:
    (values,) = load(remediation_files(inspected(CILIUM, *envoy), None)["cilium-values.yaml"])
    assert (values["envoy"], values["cgroup"]["autoMount"]) == (expected, {"enabled": False})


def test_helm_values_need_cilium_and_an_endpoint_that_all_nodes_reach() -> None:
    for cluster in (inspected(), inspected(CILIUM, controlPlaneEndpoint="localhost")):
        assert list(remediation_files(cluster, None)) == ["health-probe.yaml"]
