import json
from collections.abc import Mapping
from typing import Any

import pytest

from talos_stacks.findings import Severity
from talos_stacks.machinery.releases.compatibility import ETCD, MIGRATION_TALOS
from talos_stacks.machinery.releases.versions import Version, read_version
from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import (
    CHECKS,
    MigrationTarget,
    PreflightCluster,
    Report,
    preflight,
    remediation_files,
)
from talos_stacks.simulator.machine.views import Pod
from talos_stacks.topology import load as load_topology
from tests.migration.kubeadm.clusters import arguments, configuration, converted
from tests.migration.kubeadm.documents import (
    BUDGET,
    CP,
    NOW,
    api_server,
    certificate,
    etcd,
    evidence,
    node,
    token,
    workload,
)
from tests.migration.kubeadm.encrypted import encryption_file, parse_entries
from tests.topology.stacks import valid


def run_preflight(
    *documents: object,
    waive: Mapping[str, str] | None = None,
    talos: str = str(MIGRATION_TALOS),
    opens_cilium_alone: bool | None = None,
    **changes: Any,
) -> Report:
    """Run the preflight on a minimal cluster and further documents, which are named 1.yaml, 2.yaml and so on."""
    version = read_version(talos)
    assert isinstance(version, Version)
    texts = {
        f"{number}.yaml": item if isinstance(item, str) else json.dumps(item)
        for number, item in enumerate(documents, 1)
    }
    plan = MigrationTarget(version, NOW, opens_only_cilium_ports=opens_cilium_alone)
    return preflight(read_texts({"kubeadm.yaml": configuration(**changes), **texts}), plan, waive or {})


def findings_of(report: Report, check: str) -> list[str]:
    """Return the findings of one check, each with its severity and without its hint."""
    matches = [item for item in report.findings if item.check == check]
    return [f"{item.severity} {item.location}: {item.message}" for item in matches]


@pytest.mark.parametrize(
    ("check", "documents", "changes", "expected"),
    [
        (
            "etcd-stacked",
            [],
            {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}},
            "error kubeadm.yaml: etcd.external: https://10.0.0.5:2379 is an external etcd, but Talos can join only a"
            " stacked etcd",
        ),
        (
            "etcd-stacked",
            [api_server(), etcd("3.5.26-0", "--advertise-client-urls=https://192.168.7.1:2379")],
            {},
            "error 2.yaml: --advertise-client-urls: https://192.168.7.1:2379 is not an API server's address with port"
            " 2379, where Talos looks for members",
        ),
        (
            "etcd-version",
            [etcd("3.5.21-0")],
            {},
            f"error 1.yaml: image: etcd {ETCD[MIGRATION_TALOS.contract]} of Talos {MIGRATION_TALOS} joins as a learner,"
            " whose promotion etcd v3.5.21 can lose"
            " (fixed in v3.5.26)",
        ),
        (
            "etcd-version",
            [etcd("3.5.26-0")],
            {"talos": "v1.14.0"},
            "error 1.yaml: image: etcd v3.7 of Talos v1.14.0 skips a minor version after the running etcd v3.5.26",
        ),
        (
            "etcd-version",
            [etcd("3.6.6-0")],
            {"talos": "v1.10.9"},
            "error 1.yaml: image: etcd v3.5 of Talos v1.10.9 is older than the running etcd v3.6.6 and cannot join it",
        ),
        ("etcd-version", [], {}, "unknown input: the etcd manifests of some control plane nodes were not provided"),
        (
            "etcd-version",
            [etcd("3.6.6-0"), CP, node("cp-2", "10.0.0.12")],
            {},
            "unknown input: the etcd manifests of some control plane nodes were not provided",
        ),
        (
            "etcd-version",
            [etcd("latest")],
            {},
            "unknown 1.yaml: image: the image tag does not show the etcd version",
        ),
        (
            "etcd-version",
            [etcd("3.5.26-0")],
            {"talos": "v1.10.6"},
            "error input: Talos v1.10.6 has an etcd version that can lose a learner's promotion",
        ),
        (
            "etcd-v2-data",
            [etcd("3.5.26-0"), CP],
            {},
            "unknown input: etcd's v2 store was not checked on cp-1",
        ),
        (
            "etcd-v2-data",
            [etcd("3.5.26-0"), CP, evidence("cp-1", v2store="Error: detected custom content in v2store")],
            {},
            "error 3.yaml: v2store: etcd has custom data in its v2 store, so etcd 3.6 would not start",
        ),
        (
            "api-certificate",
            [CP],
            {},
            "error kubeadm.yaml: apiServer.certSANs: lacks 127.0.0.1 and localhost,"
            " and so does the certificate of cp-1",
        ),
        (
            "api-certificate",
            [CP],
            {"apiServer__certSANs": ["localhost", "127.0.0.1"]},
            "unknown kubeadm.yaml: apiServer.certSANs: includes 127.0.0.1 and localhost, but the certificate of cp-1"
            " may predate them",
        ),
        (
            "api-certificate",
            [CP, certificate("cp-1", "kubernetes.default.svc", "127.0.0.1")],
            {"apiServer__certSANs": ["localhost", "127.0.0.1"]},
            "error 2.yaml: the API server's certificate lacks localhost",
        ),
        (
            "encryption-keys",
            [],
            {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/e.yaml")},
            "unknown kubeadm.yaml: apiServer.extraArgs.encryption-provider-config: /etc/e.yaml refers to a file of"
            " kind EncryptionConfiguration, which was not provided",
        ),
        (
            "encryption-keys",
            [
                {
                    "kind": "EncryptionConfiguration",
                    "resources": [{"resources": ["secrets"], "providers": [{"kms": {}}]}],
                }
            ],
            {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/e.yaml")},
            "error kubeadm.yaml: apiServer.extraArgs.encryption-provider-config: /etc/e.yaml encrypts with kms and no"
            " key, which Talos cannot read",
        ),
        ("bootstrap-token", [], {}, "unknown input: no bootstrap token was provided"),
        (
            "bootstrap-token",
            [{"kind": "SecretList"}],
            {},
            "error input: there is no bootstrap token, so Talos nodes cannot join",
        ),
        (
            "bootstrap-token",
            [token(expiration="2026-11-30T12:00:00Z", usage_bootstrap_authentication="false")],
            {},
            "error 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token expired on 2026-11-30 and"
            " is not enabled for authentication (usage-bootstrap-authentication)",
        ),
        (
            "bootstrap-token",
            [token(auth_extra_groups="system:bootstrappers:nodes")],
            {},
            "error 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token is not in"
            " system:bootstrappers:kubeadm:default-node-token",
        ),
        (
            "bootstrap-token",
            [token(expiration="2026-12-01T08:00:00Z")],
            {},
            "warning 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token expires within a day,"
            " after which nodes cannot join",
        ),
        (
            "endpoint-health",
            [],
            {},
            "unknown kubeadm.yaml: controlPlaneEndpoint: cannot determine how lb.example.net:6443 checks the health of"
            " the API servers",
        ),
        (
            "anonymous-probe",
            [workload(container={"name": "a", "command": ["wget", "https://kubernetes.default.svc/livez"]})],
            {},
            "error 1.yaml: DaemonSet/apps/agent.containers.a: checks an API server's health anonymously, which Talos"
            " rejects",
        ),
        (
            "anonymous-probe",
            [workload(container={"name": "a", "livenessProbe": {"httpGet": {"port": 6443, "path": "/livez"}}})],
            {},
            "error 1.yaml: DaemonSet/apps/agent.containers.a: checks an API server's health anonymously, which Talos"
            " rejects",
        ),
        ("host-path", [], {}, "unknown input: no workloads were provided"),
        (
            "host-path",
            [workload(volumes=[{"name": "docker", "hostPath": {"path": "/var/run/docker.sock"}}])],
            {},
            "error 1.yaml: DaemonSet/apps/agent.volumes.docker: mounts the host path /var/run/docker.sock, which does"
            " not exist on Talos",
        ),
        (
            "host-path",
            [workload(volumes=[{"name": "flex", "hostPath": {"path": "/usr/libexec/kubernetes/kubelet-plugins"}}])],
            {"talos": "v1.14.0"},
            "error 1.yaml: DaemonSet/apps/agent.volumes.flex: mounts the host path"
            " /usr/libexec/kubernetes/kubelet-plugins, which does not exist on Talos",
        ),
        ("nodes", [], {}, "unknown input: no Nodes were provided, so there may be more control plane nodes"),
        ("disruption-budget", [], {}, "unknown input: no PodDisruptionBudgets were provided"),
        (
            "disruption-budget",
            [{**BUDGET, "spec": {"maxUnavailable": 0}}],
            {},
            "error 1.yaml: PodDisruptionBudget/apps/db: allows no eviction: maxUnavailable is 0",
        ),
        (
            "disruption-budget",
            [
                {**BUDGET, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}}},
                workload("Deployment", "db"),
            ],
            {},
            "error 1.yaml: PodDisruptionBudget/apps/db: allows no eviction: minAvailable is 1, and there is no spare"
            " replica",
        ),
        (
            "cilium-endpoint",
            [workload(name="cilium", container={"env": [{"name": "KUBERNETES_SERVICE_PORT", "value": "7445"}]})],
            {},
            "error 1.yaml: DaemonSet/apps/cilium.k8sServicePort: connects to the API at port 7445 (KubePrism), which"
            " kubeadm nodes do not have",
        ),
        (
            "cilium-envoy",
            [workload(name="cilium-envoy")],
            {},
            "warning 1.yaml: DaemonSet/apps/cilium-envoy.updateStrategy: would also restart on kubeadm nodes and break"
            " the connections through it",
        ),
        ("local-volume", [], {}, "unknown input: no PersistentVolumes were provided"),
        (
            "cloud-provider",
            [node("cp-1", "10.0.0.11", taints=[{"key": "node.cloudprovider.kubernetes.io/uninitialized"}])],
            {},
            "error 1.yaml: Node/cp-1.taints: has not been initialized by the cloud controller, so Talos nodes would not"
            " be either",
        ),
        ("clock", [CP], {}, "unknown input: clock synchronization was not checked on cp-1"),
        (
            "clock",
            [CP, "kind: NodeEvidence\nnode: cp-1.corp.test\nsynchronized: no\n"],
            {},
            "error 2.yaml: synchronized: the clock is not synchronized",
        ),
        (
            "node-ports",
            [
                CP,
                evidence("cp-1", reaches={f"10.0.0.31:{port}": "refused" for port in (2379, 2380, 10250)}),
                evidence("probe", reaches={f"10.0.0.11:{port}": "open" for port in (2380, 6443, 10250)}),
            ],
            {},
            "unknown input: no connection was tested from the Talos nodes' network to cp-1:2379",
        ),
        (
            "node-ports",
            [
                CP,
                evidence("cp-1", reaches={f"10.0.0.31:{port}": "refused" for port in (2379, 2380, 10250)}),
                evidence(
                    "probe",
                    reaches={f"10.0.0.11:{port}": "open" for port in (2380, 6443, 10250)}
                    | {"10.0.0.11:2379": "refused"},
                ),
            ],
            {},
            "error 3.yaml: reaches: nothing listens at cp-1:2379",
        ),
    ],
)
def test_problem_is_reported_with_severity_and_location(
    check: str, documents: list[object], changes: dict[str, Any], expected: str
) -> None:
    assert findings_of(run_preflight(*documents, **changes), check) == [expected]


@pytest.mark.parametrize(("required", "fix"), [(2, "wait until all its pods are healthy"), (3, "allow one disruption")])
def test_hint_for_blocking_budget_depends_on_its_status(required: int, fix: str) -> None:
    budget = {**BUDGET, "status": {"expectedPods": 3, "desiredHealthy": required, "currentHealthy": 2}}
    (matches,) = [
        item for item in run_preflight(budget).with_severity(Severity.ERROR) if item.check == "disruption-budget"
    ]
    assert matches.hint.startswith(fix)


@pytest.mark.parametrize(
    ("check", "documents", "changes"),
    [
        ("etcd-version", [etcd("3.5.26-0")], {}),
        ("etcd-version", [etcd("3.6.6-0@sha256:0123")], {"talos": "v1.14.0"}),
        ("etcd-v2-data", [etcd("3.6.6-0"), CP], {}),
        ("etcd-v2-data", [etcd("3.5.26-0"), CP], {"talos": "v1.10.9"}),
        ("etcd-v2-data", [etcd("3.5.26-0"), CP, evidence("cp-1", v2store="No custom content found in v2store.")], {}),
        ("api-certificate", [CP, certificate("cp-1", "kubernetes.default.svc", "localhost", "127.0.0.1")], {}),
        ("bootstrap-token", [token(), token(expiration="2026-01-01T00:00:00Z")], {}),
        ("endpoint-health", [], {"apiServer__extraArgs": arguments(anonymous_auth="true")}),
        (
            "anonymous-probe",
            [workload(container={"args": ["curl", "-H", "Authorization: x", "https://a:6443/livez"]})],
            {},
        ),
        (
            "host-path",
            [workload(volumes=[{"hostPath": {"path": "/"}}, {"hostPath": {"path": "/run/xtables.lock"}}])],
            {},
        ),
        ("host-path", [workload(volumes=[{"hostPath": {"path": "/usr/libexec/kubernetes/kubelet-plugins"}}])], {}),
        ("disruption-budget", [{**BUDGET, "status": {"expectedPods": 0, "disruptionsAllowed": 0}}], {}),
        ("local-volume", [{"kind": "PersistentVolume", "metadata": {"name": "a"}, "spec": {"csi": {}}}], {}),
    ],
)
def test_valid_input_has_no_finding(check: str, documents: list[object], changes: dict[str, Any]) -> None:
    assert findings_of(run_preflight(*documents, **changes), check) == []


@pytest.mark.parametrize(("only_cilium", "severities"), [(True, ["error"]), (None, ["warning"]), (False, [])])
def test_calico_is_reported_if_only_cilium_ports_are_open(only_cilium: bool | None, severities: list[str]) -> None:
    matches = findings_of(run_preflight(workload(name="calico-node"), opens_cilium_alone=only_cilium), "cni-ports")
    assert [item.partition(" ")[0] for item in matches] == severities


def test_waiver_applies_to_check_or_single_object() -> None:
    pods = [workload(name=name, volumes=[{"name": "a", "hostPath": {"path": "/srv"}}]) for name in ("one", "two")]
    report = run_preflight(*pods, waive={"host-path@apps/one": "runs on workers of its own"})
    assert [item.subject for item in report.findings if item.check == "host-path"] == ["apps/two"]
    assert [item.reason for item in report.waived] == ["runs on workers of its own"]
    assert not findings_of(run_preflight(*pods, waive={"host-path": "all are labeled"}), "host-path")


def test_unused_waiver_blocks_migration() -> None:
    matches = run_preflight(waive={"host-paths": "x", "cilium-envoy": "y"}).with_severity(Severity.ERROR)
    assert [str(item) for item in matches if str(item.location) == "--waive"] == [
        '--waive: host-paths matches no finding; remove it (did you mean "host-path"?)',
        "--waive: cilium-envoy matches no finding; remove it",
    ]


def test_report_is_clean_only_without_stops_and_unknowns() -> None:
    report = run_preflight()
    unknown = dict.fromkeys((item.check for item in report.findings), "checked manually")
    assert not report.is_clean and run_preflight(waive=unknown).is_clean
    del unknown["clock"]
    assert not run_preflight(waive=unknown).is_clean


def test_every_check_has_lowercase_id_and_description() -> None:
    assert all(item.description and name == name.lower() for name, item in CHECKS.items())


def test_findings_never_contain_token_secret() -> None:
    report = run_preflight(token(expiration="2020-01-01T00:00:00Z"))
    assert "0123456789abcdef" not in repr(report)


def test_remediation_files_fix_their_findings() -> None:
    agent = {"securityContext": {"capabilities": {"add": ["SYS_MODULE"]}}}
    objects = read_texts({"a": configuration(), "b": json.dumps(workload(name="cilium", container=agent))})
    plan = MigrationTarget(Version(1, 13, 9), NOW, "abcdef")
    files = remediation_files(PreflightCluster(objects, plan), ("abcdef", "0123456789abcdef"))
    assert not findings_of(run_preflight(files["bootstrap-token.yaml"]), "bootstrap-token")
    (values,) = load(files["cilium-values.yaml"])
    assert (values["updateStrategy"], values["k8sServiceHost"]) == ({"type": "OnDelete"}, "lb.example.net")
    assert "SYS_MODULE" not in values["securityContext"]["capabilities"]["ciliumAgent"]
    account, role, binding = load(files["health-probe.yaml"])
    assert binding["roleRef"]["name"] == role["metadata"]["name"]
    assert binding["subjects"][0]["name"] == account["metadata"]["name"]


def test_unreachable_control_plane_gives_one_finding() -> None:
    dead = node("cp-2", "10.0.0.12")
    dead["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    problems = [item for item in run_preflight(CP, dead).findings if "cp-2" in str(item)]
    assert [(item.severity, item.check) for item in problems] == [(Severity.UNKNOWN, "nodes")]
    assert findings_of(run_preflight(CP, dead, waive={"nodes@cp-2": "decommissioned"}), "nodes") == []


def test_running_flags_take_precedence_over_cluster_configuration() -> None:
    stale: dict[str, Any] = {"apiServer__extraArgs": arguments(oidc_ca_file="/etc/ca.pem")}
    assert findings_of(run_preflight(api_server("--token-auth-file=/etc/tokens"), **stale), "settings") == [
        "error 1.yaml: --token-auth-file: /etc/tokens is a host path that does not exist on Talos"
    ]


def test_renewed_certificate_takes_precedence_over_earlier_evidence():
    names = ("kubernetes.default.svc", "localhost", "127.0.0.1")
    earlier = evidence("cp-1", certificate=certificate("cp-1", names[0]))
    assert findings_of(run_preflight(CP, earlier, certificate("cp-2", *names)), "api-certificate")
    assert not findings_of(run_preflight(CP, earlier, certificate("cp-1", *names)), "api-certificate")


def test_transcribed_stack_waives_what_the_conversion_has_settled():
    flags = arguments(oidc_ca_file="/ca.crt", encryption_provider_config="/keys.yaml", audit_policy_file="/audit.yaml")
    waive = {"apiServer.oidc-ca-file": "a patch: 80-oidc", "apiServer.audit-policy-file": "not needed"}
    keys = encryption_file(parse_entries("[secrets: aescbc key1, identity]"))
    conversion = converted(configuration(apiServer__extraArgs=flags), json.dumps(keys), waive=waive)
    (stack,) = load(conversion.files["Pulumi.corp.yaml"])
    waivers = stack["config"]["talos-stacks:cluster"]["kubeadm"]["waivers"]
    waived = load_topology(valid("kubeadm", lambda raw: raw["kubeadm"].update(waivers=waivers))).kubeadm.waived
    report = run_preflight(waive=waived, apiServer__extraArgs=flags)
    assert len(waivers) == 2 and [item.finding.check for item in report.waived] == ["settings", "encryption-keys"]
    assert report.waived[0].reason == "a patch: 80-oidc"


def test_mirror_pod_of_a_reset_talos_node_is_not_compared_with_kubeadm() -> None:
    kubeadm = api_server("--audit-log-maxage=7")
    talos = {"kind": "Pod", **Pod("kube-apiserver", "a:v1.33.5", (), {}).manifest}
    assert findings_of(run_preflight(kubeadm, talos), "settings") == findings_of(run_preflight(kubeadm), "settings")


@pytest.mark.parametrize(
    ("path", "is_missing"),
    [
        ("/etc/kubernetes/cloud.conf", True),
        ("/etc/kubernetes/", True),
        ("/etc/kubernetes/pki", True),
        ("/var/../etc/kubernetes/admin.conf", True),
        ("/etc/kubernetes/pki/ca.crt", False),
        ("/etc/kubernetes/manifests", False),
    ],
)
def test_only_talos_own_files_are_accepted_under_etc_kubernetes(path: str, is_missing: bool) -> None:
    report = run_preflight(workload(volumes=[{"name": "a", "hostPath": {"path": path}}]))
    assert len(findings_of(report, "host-path")) == is_missing


@pytest.mark.parametrize(("kind", "is_checked"), [("DaemonSet", True), ("StatefulSet", True), ("Job", False)])
def test_workload_of_an_operator_is_checked(kind: str, is_checked: bool) -> None:
    owned = workload(kind, "calico-node", volumes=[{"name": "a", "hostPath": {"path": "/usr/libexec/kubernetes/a"}}])
    owned["metadata"]["ownerReferences"] = [{"kind": "Installation"}]
    report = run_preflight(owned, {"kind": "DaemonSet"}, talos="v1.14.0")
    assert len(findings_of(report, "host-path")) == is_checked
    assert len(findings_of(report, "cni-ports")) == (kind == "DaemonSet")


@pytest.mark.parametrize(
    ("source", "key", "value", "is_lost"),
    [
        ("csi", "topology.topolvm.io/node", "node-1", True),
        ("csi", "openebs.io/nodeid", "node-1", True),
        ("local", "example.net/rack", "r7", True),
        ("csi", "topology.cinder.csi.openstack.org/zone", "nova", False),
        ("local", "kubernetes.io/hostname", "talos-1", False),
    ],
)
def test_volume_that_is_pinned_to_a_kubeadm_machine_blocks(source: str, key: str, value: str, is_lost: bool) -> None:
    worker = node("node-1", "10.0.0.21", control_plane=False)
    worker["metadata"]["labels"] = {"example.net/rack": "r7", "topology.cinder.csi.openstack.org/zone": "nova"}
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": [value]}]}]
    spec = {source: {}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    report = run_preflight(CP, worker, {"kind": "PersistentVolume", "metadata": {"name": "a"}, "spec": spec})
    lost = "error 3.yaml: PersistentVolume/a: the data is on the disk of node-1 and would be lost"
    assert findings_of(report, "local-volume") == [lost] * is_lost


@pytest.mark.parametrize(
    ("kind", "path", "read_only", "is_lost"),
    [
        ("StatefulSet", "/var/lib/postgres", False, True),
        ("Deployment", "/opt/app", False, True),
        ("StatefulSet", "/var/lib/postgres", True, False),
        ("Deployment", "/var/run/containerd", False, False),
        ("DaemonSet", "/var/lib/calico", False, False),
    ],
)
def test_data_in_a_host_path_blocks(kind: str, path: str, read_only: bool, is_lost: bool) -> None:
    container = {"volumeMounts": [{"name": "a", "readOnly": read_only}]}
    application = workload(kind, container=container, volumes=[{"name": "a", "hostPath": {"path": path}}])
    assert len(findings_of(run_preflight(application, {"kind": "PersistentVolumeList"}), "local-volume")) == is_lost


def test_cluster_under_cluster_api_must_be_paused() -> None:
    nodes = [node("cp-1", "10.0.0.11"), node("cp-2", "10.0.0.12")]
    assert findings_of(run_preflight(*nodes), "cluster-api") == []
    for item in nodes:
        names = {"cluster.x-k8s.io/cluster-name": "blue", "cluster.x-k8s.io/cluster-namespace": "tenants"}
        item["metadata"]["annotations"] = names
    (finding,) = [item for item in run_preflight(*nodes).with_severity(Severity.ERROR) if item.check == "cluster-api"]
    assert "kubectl -n tenants patch clusters.cluster.x-k8s.io blue" in finding.hint


@pytest.mark.parametrize(("source", "is_lost"), [("local", True), ("hostPath", True), ("csi", False)])
def test_local_volume_blocks_even_if_no_node_was_provided(source: str, is_lost: bool) -> None:
    terms = [{"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": ["node-1"]}]}]
    spec = {source: {}, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
    report = run_preflight({"kind": "PersistentVolume", "metadata": {"name": "a"}, "spec": spec})
    assert len(findings_of(report, "local-volume")) == is_lost


def test_data_in_a_host_path_blocks_if_any_mount_can_write() -> None:
    container = {"volumeMounts": [{"name": "a", "readOnly": True}, {"name": "a"}]}
    application = workload("Deployment", container=container, volumes=[{"name": "a", "hostPath": {"path": "/opt/a"}}])
    assert len(findings_of(run_preflight(application, {"kind": "PersistentVolumeList"}), "local-volume")) == 1
