"""Clusters that kubeadm did not build alone: Kubespray's defaults, kube-vip, k3s and RKE2."""

import json
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any

import httpx
import pytest

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.config_maps import read_kubeadm_objects
from talos_stacks.findings import Finding, FindingsError, Severity
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, Report, preflight
from talos_stacks.topology import Topology, load
from tests.migration.kubeadm.clusters import converted
from tests.migration.kubeadm.conversions import CONTROL_PLANES, NODES, at, patch
from tests.migration.kubeadm.kubespray import SCHEDULER_CONFIGURATION, cluster_configuration, systemd_etcd
from tests.topology.stacks import valid

Json = dict[str, Any]
ROLE = "node-role.kubernetes.io/control-plane"
CLUSTER = cluster_configuration("10.0.0.5:6443", "10.0.0.11")
CONTROL_PLANE: Json = {
    "kind": "Node",
    "metadata": {"name": "cp-1", "labels": {ROLE: ""}},
    "status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.11"}]},
}
LOCAL = {"KUBERNETES_SERVICE_HOST": "localhost", "KUBERNETES_SERVICE_PORT": "6443"}
FROM_MAP = {"envFrom": [{"configMapRef": {"name": "kubernetes-services-endpoint", "optional": True}}]}


def report(*documents: Json, topology: Topology | None = None) -> Report:
    texts = {f"{number}.yaml": json.dumps(item) for number, item in enumerate(documents)}
    target = MigrationTarget(Version(1, 13, 9), datetime(2026, 12, 1, tzinfo=UTC), topology=topology)
    return preflight(read_texts(texts), target, {})


def blockers(check: str, *documents: Json, topology: Topology | None = None) -> list[Finding]:
    found = report(*documents, topology=topology).with_severity(Severity.ERROR)
    return [finding for finding in found if finding.check == check]


def daemon_set(container: Json, name: str = "agent", **pod: Any) -> Json:
    spec = {"hostNetwork": True, "containers": [{"name": name, **container}], **pod}
    metadata = {"namespace": "kube-system", "name": name}
    return {"kind": "DaemonSet", "metadata": metadata, "spec": {"template": {"spec": spec}}}


def config_map(name: str, data: Mapping[str, str]) -> Json:
    return {"kind": "ConfigMap", "metadata": {"namespace": "kube-system", "name": name}, "data": data}


def variables(values: Mapping[str, str]) -> Json:
    return {"env": [{"name": name, "value": value} for name, value in values.items()]}


def test_defaults_are_converted_without_a_waiver() -> None:
    shared = config_map("kubelet-config", {"kubelet": "{kind: KubeletConfiguration, clusterDNS: [169.254.25.10]}"})
    own = {"kind": "KubeletConfiguration", "clusterDNS": ["169.254.25.10"], "maxPods": 200, "address": "10.0.0.21"}
    proxy = {"kind": "KubeProxyConfiguration", "mode": "ipvs"}
    result = converted(*map(json.dumps, (CLUSTER, shared, own, proxy, SCHEDULER_CONFIGURATION)))
    assert not result.unsupported and not blockers("settings", CLUSTER, CONTROL_PLANE)
    kubelet = at(patch(result.files, NODES), "machine/kubelet")
    assert kubelet == {"clusterDNS": ["169.254.25.10"], "extraConfig": {"maxPods": 200}}
    cluster = patch(result.files, CONTROL_PLANES)["cluster"]
    assert cluster["coreDNS"]["disabled"] and cluster["proxy"]["mode"] == "ipvs"


@pytest.mark.parametrize("endpoint", ["10.0.0.11:6443", "localhost:6443", "[::1]:6443"])
def test_endpoint_that_only_old_machines_serve_is_a_blocker(endpoint: str) -> None:
    (finding,) = blockers("settings", CLUSTER | {"controlPlaneEndpoint": endpoint}, CONTROL_PLANE)
    assert "is served only by kubeadm machines" in finding.message and "loadbalancer_apiserver" in finding.hint


@pytest.mark.parametrize("waiver", ["networks@controlPlaneEndpoint", "networks"])
def test_local_endpoint_passes_if_the_stack_has_another_and_waives_the_difference(waiver: str) -> None:
    def edit(cluster: Json) -> None:
        cluster["kubeadm"]["waivers"] = [{"check": waiver, "reason": "every node has a local proxy"}]

    objects = read_texts({"kubeadm.yaml": json.dumps(CLUSTER | {"controlPlaneEndpoint": "127.0.0.1:8443"})})
    target = MigrationTarget.of(load(valid("kubeadm", edit)), datetime(2026, 12, 1, tzinfo=UTC))
    result = preflight(objects, target, {waiver: "every node has a local proxy"})
    endpoint = ("controlPlaneEndpoint",)
    assert endpoint not in [finding.location.path for finding in result.with_severity(Severity.ERROR)]
    assert endpoint in [waived.finding.location.path for waived in result.waived]


def test_etcd_under_systemd_is_one_finding_that_says_where_etcd_runs() -> None:
    etcd = systemd_etcd("10.0.0.11")
    flags = ["--etcd-servers=https://10.0.0.11:2379", f"--etcd-cafile={etcd['external']['caFile']}"]
    pod = {"kind": "Pod", "spec": {"containers": [{"name": "kube-apiserver", "command": ["kube-apiserver", *flags]}]}}
    documents = (CLUSTER | {"etcd": etcd}, CONTROL_PLANE, pod)
    (finding,) = blockers("etcd-stacked", *documents)
    assert "runs on the control plane nodes, but as a service" in finding.message
    assert not blockers("settings", *documents)
    (finding,) = blockers("etcd-stacked", CLUSTER | {"etcd": systemd_etcd("10.0.0.99")}, CONTROL_PLANE)
    assert "is an external etcd" in finding.message


@pytest.mark.parametrize(
    "documents",
    [
        [config_map("kube-proxy", {"kubeconfig.conf": "    server: https://127.0.0.1:6443"})],
        [config_map("kube-proxy", {"kubeconfig.conf": 'cluster: { server: "https://localhost:8443" }'})],
        [daemon_set(FROM_MAP), config_map("kubernetes-services-endpoint", LOCAL)],
        [daemon_set(variables(LOCAL))],
        [daemon_set(variables(LOCAL | {"KUBERNETES_SERVICE_PORT": "8443"}), nodeSelector={ROLE: ""})],
        [daemon_set({"args": ["--master=https://127.0.0.1:6443"]})],
        [daemon_set({"args": ["--server=https://127.0.0.1:6443"]})],
        [daemon_set({"args": ["--master=https://127.0.0.1:8443"]})],
        [daemon_set({"args": ["--apiserver=https://127.0.0.1:8443"]})],
        [config_map("kube-proxy", {"config": "clusters:\n- cluster:\n    server: https://127.0.0.1:8443"})],
        [
            daemon_set({}, volumes=[{"configMap": {"name": "own"}}]),
            config_map("own", {"cni.json": '{"k8s_api_root": "https://localhost:6443"}'}),
        ],
    ],
)
def test_local_api_address_blocks_until_it_is_changed_as_advised(documents: list[Json]) -> None:
    (finding,) = blockers("local-api-address", CLUSTER, *documents)
    assert finding.hint.startswith("change it to 10.0.0.5:6443 ")
    text = json.dumps(documents).replace("localhost", "10.0.0.5").replace("127.0.0.1", "10.0.0.5")
    assert not blockers("local-api-address", CLUSTER, *json.loads(text.replace("8443", "6443")))


@pytest.mark.parametrize(
    "documents",
    [
        [daemon_set(variables(LOCAL), nodeSelector={ROLE: ""})],
        [daemon_set(variables(LOCAL | {"KUBERNETES_SERVICE_PORT": "7445"}))],
        [daemon_set({"args": ["--metrics=127.0.0.1:9090", "--upstream=https://127.0.0.1:9100"]})],
        [daemon_set({"args": ["--server=https://127.0.0.1:6443"]}, hostNetwork=False)],
        [config_map("unused", LOCAL)],
        [daemon_set({"args": ["--server=https://127.0.0.1:8200"]})],
        [
            daemon_set({}, volumes=[{"configMap": {"name": "own"}}]),
            config_map("own", {"agent.yaml": "server: https://127.0.0.1:8200"}),
        ],
    ],
)
def test_loopback_address_that_works_on_talos_is_accepted(documents: list[Json]) -> None:
    assert not blockers("local-api-address", CLUSTER, *documents)


def test_config_map_that_was_not_provided_is_unknown() -> None:
    unknown = report(CLUSTER, daemon_set(FROM_MAP)).with_severity(Severity.UNKNOWN)
    (finding,) = (item for item in unknown if item.check == "local-api-address")
    assert "kubectl -n kube-system get configmap kubernetes-services-endpoint" in finding.hint


async def test_config_maps_of_pods_on_the_host_network_are_read() -> None:
    wanted = config_map("kubernetes-services-endpoint", LOCAL)
    workloads = [daemon_set(FROM_MAP), daemon_set({"envFrom": [{"configMapRef": {"name": "b"}}]}, hostNetwork=False)]
    answers = {"daemonsets": {"items": workloads}, "nodes": {}, "pods": {}, "kubernetes-services-endpoint": wanted}

    def respond(request: httpx.Request) -> httpx.Response:
        name = request.url.path.rpartition("/")[2]
        assert name != "b"
        return httpx.Response(200 if name in answers else 404, json=answers.get(name, {}))

    client = Client("https://192.0.2.1:6443", httpx.create_ssl_context())
    client._http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://192.0.2.1:6443")
    async with client:
        assert wanted in await read_kubeadm_objects(client, {"/apis/apps/v1/daemonsets": {}}, pytest.fail)


def kube_vip(*, static: bool, **settings: str) -> Json:
    values = {"cp_enable": "true", "address": "192.168.1.120", **settings}
    item = daemon_set({"image": "ghcr.io/kube-vip/kube-vip:v1.0.3", **variables(values)}, "vip")
    return {"kind": "Pod", "metadata": item["metadata"], **item["spec"]["template"]} if static else item


def stack(vip: str | None, host: str = "192.168.1.120", **network: object) -> Topology:
    def edit(cluster: Json) -> None:
        cluster["endpoint"] = f"https://{host}:6443"
        cluster["network"] |= network
        if vip:
            cluster["network"]["vip"] = vip

    return load(valid("kubeadm", edit))


@pytest.mark.parametrize(("static", "wrong", "right"), [(True, None, "192.168.1.120"), (False, "192.168.1.120", None)])
def test_address_of_kube_vip_gets_exactly_one_owner(static: bool, wrong: str | None, right: str | None) -> None:
    (finding,) = blockers("kube-vip", CLUSTER, kube_vip(static=static), topology=stack(wrong))
    assert finding.hint.startswith("set network.vip to 192.168.1.120" if right else "remove network.vip")
    assert not blockers("kube-vip", CLUSTER, kube_vip(static=static), topology=stack(right))
    files = converted(*map(json.dumps, (CLUSTER, SCHEDULER_CONFIGURATION, kube_vip(static=static)))).files
    assert ("vip: 192.168.1.120" in files["Pulumi.corp.yaml"]) is static


@pytest.mark.parametrize("setting", ["svc_enable", "bgp_enable", "vip_routingtable", "vip_wireguard"])
def test_kube_vip_must_become_a_daemon_set_for_what_talos_cannot_do(setting: str) -> None:
    (finding,) = blockers("kube-vip", CLUSTER, kube_vip(static=True, **{setting: "true"}))
    assert finding.hint.startswith("deploy kube-vip as a DaemonSet")
    assert not blockers("kube-vip", CLUSTER, kube_vip(static=False, **{setting: "true"}))
    files = converted(
        *map(json.dumps, (CLUSTER, SCHEDULER_CONFIGURATION, kube_vip(static=True, **{setting: "1"})))
    ).files
    assert "vip: 192" not in files["Pulumi.corp.yaml"] and "exactAddresses: true" in files["Pulumi.corp.yaml"]


@pytest.mark.parametrize(("host", "services"), [("k8s.example.net", "false"), ("192.168.1.120", "true")])
def test_kube_vip_addresses_that_the_stack_does_not_name_need_exact_addresses(host: str, services: str) -> None:
    daemons = kube_vip(static=False, svc_enable=services)
    (finding,) = blockers("kube-vip", CLUSTER, daemons, topology=stack(None, host))
    assert finding.hint.startswith("set network.exactAddresses")
    assert not blockers("kube-vip", CLUSTER, daemons, topology=stack(None, host, exactAddresses=True))


@pytest.mark.parametrize("variable", ["vip_interface", "vip_servicesinterface"])
def test_link_of_kube_vip_is_compared_with_the_talos_nodes(variable: str) -> None:
    def severities(link: str, topology: Topology | None) -> list[Severity]:
        problems = report(CLUSTER, kube_vip(static=False, **{variable: link}), topology=topology).findings
        return [problem.severity for problem in problems if variable in problem.message]

    assert severities("bond7", stack(None)) == [Severity.ERROR]
    assert severities("bond7", stack(None, interface=None)) == severities("bond7", None) == [Severity.WARNING]
    assert not any(severities(link, stack(None)) for link in ("eno1", "lo", ""))
    daemons = kube_vip(static=False, **{variable: "bond7"})
    changed = converted(*map(json.dumps, (CLUSTER, SCHEDULER_CONFIGURATION, daemons))).changed
    assert [line.value for line in changed if variable in line.description] == ["bond7"]


def test_kube_vip_that_also_serves_services_keeps_the_api_address() -> None:
    pod = kube_vip(static=True, svc_enable="true")
    files = converted(*map(json.dumps, (CLUSTER, SCHEDULER_CONFIGURATION, pod))).files
    assert "vip: 192.168.1.120" not in files["Pulumi.corp.yaml"]
    (finding,) = blockers("kube-vip", CLUSTER, pod)
    assert "ServiceAccount" in finding.hint and "leave network.vip out" in finding.hint
    (finding,) = blockers("kube-vip", CLUSTER, kube_vip(static=True, svc_enable="true", cp_enable="false"))
    assert "network.vip" not in finding.hint


@pytest.mark.parametrize(("version", "name"), [("v1.33.5+k3s1", "k3s"), ("v1.33.5+rke2r1", "RKE2")])
def test_other_distributions_are_named(version: str, name: str) -> None:
    with pytest.raises(FindingsError, match=f"is {name}, which Talos nodes cannot join; create a new cluster"):
        report(CONTROL_PLANE | {"status": {"nodeInfo": {"kubeletVersion": version}}})
