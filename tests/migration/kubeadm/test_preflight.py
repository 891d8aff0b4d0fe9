import base64
import json
from collections.abc import Mapping
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from typing import Any

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding

from talos_stacks.machinery.yaml.load import load
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import CHECKS, Cluster, Plan, Report, Severity, preflight
from talos_stacks.migration.kubeadm.preflight import remediations as cures
from talos_stacks.versions import Version, read_version
from tests.migration.kubeadm.clusters import arguments, configuration

NOW = datetime(2026, 12, 1, tzinfo=UTC)
GROUPS = "system:bootstrappers:kubeadm:default-node-token,system:bootstrappers:nodes"


def checked(
    *documents: object,
    waive: Mapping[str, str] | None = None,
    talos: str = "v1.13.9",
    opens_cilium_alone: bool | None = None,
    **changes: Any,
) -> Report:
    """A small cluster with more objects: files called 1.yaml and so on."""
    version = read_version(talos)
    assert isinstance(version, Version)
    texts = {
        f"{number}.yaml": each if isinstance(each, str) else json.dumps(each)
        for number, each in enumerate(documents, 1)
    }
    plan = Plan(version, NOW, opens_cilium_alone=opens_cilium_alone)
    return preflight(read_texts({"kubeadm.yaml": configuration(**changes), **texts}), plan, waive or {})


def said(report: Report, check: str) -> list[str]:
    """What one check says, with its weight in front, and without its cure."""
    found = [each for each in report.problems if each.finding.check == check]
    return [f"{each.severity} {each.finding.place}: {each.finding.message}" for each in found]


def node(name: str, address: str, *, control_plane: bool = True, **spec: Any) -> dict[str, Any]:
    labels = {"node-role.kubernetes.io/control-plane": ""} if control_plane else {}
    status = {"addresses": [{"type": "InternalIP", "address": address}], "nodeInfo": {"osImage": "Ubuntu"}}
    return {"kind": "Node", "metadata": {"name": name, "labels": labels}, "spec": spec, "status": status}


def etcd(version: str, *more: str) -> dict[str, Any]:
    container = {"name": "etcd", "image": f"registry.k8s.io/etcd:{version}", "command": ["etcd", *more]}
    return {"kind": "Pod", "metadata": {"labels": {"tier": "control-plane"}}, "spec": {"containers": [container]}}


def api_server(*more: str) -> dict[str, Any]:
    container = {"name": "kube-apiserver", "image": "a:v1.33.5", "command": ["kube-apiserver", *more]}
    notes = {"kubeadm.kubernetes.io/kube-apiserver.advertise-address.endpoint": "10.0.0.11:6443"}
    metadata = {"labels": {"tier": "control-plane"}, "annotations": notes}
    return {"kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}}


def workload(kind: str = "DaemonSet", name: str = "agent", container: object = None, **pod: Any) -> dict[str, Any]:
    spec = {"template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [container or {}], **pod}}}
    return {"kind": kind, "metadata": {"namespace": "apps", "name": name}, "spec": spec}


def token(**changes: str) -> dict[str, Any]:
    data = {"token-id": "abcdef", "token-secret": "0123456789abcdef", "usage-bootstrap-authentication": "true"}
    data = {**data, "auth-extra-groups": GROUPS, **{key.replace("_", "-"): value for key, value in changes.items()}}
    encoded = {key: base64.b64encode(value.encode()).decode() for key, value in data.items()}
    metadata = {"namespace": "kube-system", "name": "bootstrap-token-abcdef"}
    return {"kind": "Secret", "type": "bootstrap.kubernetes.io/token", "metadata": metadata, "data": encoded}


def certificate(*names: str) -> str:
    """One that an API server could have, for these names and addresses."""
    key, name = ec.generate_private_key(ec.SECP256R1()), x509.Name([])
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, NOW, NOW + timedelta(days=1))
    values = [x509.IPAddress(ip_address(each)) if each[0].isdigit() else x509.DNSName(each) for each in names]
    signed = builder.add_extension(x509.SubjectAlternativeName(values), critical=False).sign(key, hashes.SHA256())
    return signed.public_bytes(Encoding.PEM).decode()


def evidence(name: str, **more: Any) -> dict[str, Any]:
    return {"kind": "NodeEvidence", "node": name, **more}


CP = node("cp-1", "10.0.0.11")
BUDGET: dict[str, Any] = {"kind": "PodDisruptionBudget", "metadata": {"namespace": "apps", "name": "db"}}


@pytest.mark.parametrize(
    ("check", "documents", "changes", "expected"),
    [
        (
            "etcd-stacked",
            [],
            {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}},
            "stop kubeadm.yaml: etcd.external: https://10.0.0.5:2379 is an etcd that does not run on the control"
            " planes, and Talos can join no other",
        ),
        (
            "etcd-stacked",
            [api_server(), etcd("3.5.26-0", "--advertise-client-urls=https://192.168.7.1:2379")],
            {},
            "stop 2.yaml: --advertise-client-urls: https://192.168.7.1:2379 is at no API server's address, where Talos"
            " looks for members, at port 2379",
        ),
        (
            "etcd-version",
            [etcd("3.5.21-0")],
            {},
            "stop 1.yaml: image: etcd v3.6 of Talos v1.13.9 joins as a learner, and v3.5.21 can lose its promotion, as"
            " all before v3.5.26",
        ),
        (
            "etcd-version",
            [etcd("3.5.26-0")],
            {"talos": "v1.14.0"},
            "stop 1.yaml: image: etcd v3.7 of Talos v1.14.0 skips a minor version after the v3.5.26 that runs",
        ),
        (
            "etcd-version",
            [etcd("3.6.6-0")],
            {"talos": "v1.10.9"},
            "stop 1.yaml: image: etcd v3.5 of Talos v1.10.9 is older than the v3.6.6 that runs, which lets no older one"
            " join",
        ),
        ("etcd-version", [], {}, "unknown input: which etcd runs on every control plane was not handed in"),
        (
            "etcd-version",
            [etcd("3.6.6-0"), CP, node("cp-2", "10.0.0.12")],
            {},
            "unknown input: which etcd runs on every control plane was not handed in",
        ),
        (
            "etcd-version",
            [etcd("latest")],
            {},
            "unknown 1.yaml: image: the image does not say which version of etcd runs",
        ),
        (
            "etcd-version",
            [etcd("3.5.26-0")],
            {"talos": "v1.10.6"},
            "stop input: Talos v1.10.6 has an etcd that can lose the promotion of a learner",
        ),
        (
            "etcd-v2-data",
            [etcd("3.5.26-0"), CP],
            {},
            "unknown input: whether etcd has data of its second API is not known of cp-1",
        ),
        (
            "etcd-v2-data",
            [etcd("3.5.26-0"), CP, evidence("cp-1", v2store="Error: detected custom content in v2store")],
            {},
            "stop 3.yaml: v2store: etcd has data of its second API, with which 3.6 does not start",
        ),
        (
            "api-certificate",
            [CP],
            {},
            "stop kubeadm.yaml: apiServer.certSANs: has no 127.0.0.1 and localhost, so that the certificate of cp-1 has"
            " none either",
        ),
        (
            "api-certificate",
            [CP],
            {"apiServer__certSANs": ["localhost", "127.0.0.1"]},
            "unknown kubeadm.yaml: apiServer.certSANs: has 127.0.0.1 and localhost, but the certificate of cp-1 may be"
            " older",
        ),
        (
            "api-certificate",
            [CP, certificate("cp-1", "kubernetes.default.svc", "127.0.0.1")],
            {"apiServer__certSANs": ["localhost", "127.0.0.1"]},
            "stop 2.yaml: the API server's certificate has no localhost",
        ),
        (
            "encryption-keys",
            [],
            {"apiServer__extraArgs": arguments(encryption_provider_config="/etc/e.yaml")},
            "unknown kubeadm.yaml: apiServer.extraArgs.encryption-provider-config: /etc/e.yaml is a file with a"
            " EncryptionConfiguration, which is not there",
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
            "stop kubeadm.yaml: apiServer.extraArgs.encryption-provider-config: /etc/e.yaml encrypts by kms with no"
            " key, which Talos cannot read",
        ),
        ("bootstrap-token", [], {}, "unknown input: no bootstrap token was handed in"),
        (
            "bootstrap-token",
            [{"kind": "SecretList"}],
            {},
            "stop input: there is no bootstrap token, without which no Talos node joins",
        ),
        (
            "bootstrap-token",
            [token(expiration="2026-11-30T12:00:00Z", usage_bootstrap_authentication="false")],
            {},
            "stop 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token has expired on 2026-11-30 and"
            " is not for joining (usage-bootstrap-authentication)",
        ),
        (
            "bootstrap-token",
            [token(auth_extra_groups="system:bootstrappers:nodes")],
            {},
            "stop 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token is not in"
            " system:bootstrappers:kubeadm:default-node-token",
        ),
        (
            "bootstrap-token",
            [token(expiration="2026-12-01T08:00:00Z")],
            {},
            "warning 1.yaml: Secret/kube-system/bootstrap-token-abcdef: the bootstrap token ends within a day; later"
            " nodes could not join",
        ),
        (
            "endpoint-health",
            [],
            {},
            "unknown kubeadm.yaml: controlPlaneEndpoint: how lb.example.net:6443 checks the API servers is not in the"
            " cluster",
        ),
        (
            "anonymous-probe",
            [workload(container={"name": "a", "command": ["wget", "https://kubernetes.default.svc/livez"]})],
            {},
            "stop 1.yaml: DaemonSet/apps/agent.containers.a: asks an API server for its health without an identity,"
            " which Talos's refuse",
        ),
        (
            "anonymous-probe",
            [workload(container={"name": "a", "livenessProbe": {"httpGet": {"port": 6443, "path": "/livez"}}})],
            {},
            "stop 1.yaml: DaemonSet/apps/agent.containers.a: asks an API server for its health without an identity,"
            " which Talos's refuse",
        ),
        ("host-path", [], {}, "unknown input: no add-ons were handed in"),
        (
            "host-path",
            [workload(volumes=[{"name": "docker", "hostPath": {"path": "/var/run/docker.sock"}}])],
            {},
            "stop 1.yaml: DaemonSet/apps/agent.volumes.docker: mounts /var/run/docker.sock of the machine, which Talos"
            " has not",
        ),
        (
            "host-path",
            [workload(volumes=[{"name": "flex", "hostPath": {"path": "/usr/libexec/kubernetes/kubelet-plugins"}}])],
            {"talos": "v1.14.0"},
            "stop 1.yaml: DaemonSet/apps/agent.volumes.flex: mounts /usr/libexec/kubernetes/kubelet-plugins of the"
            " machine, which Talos has not",
        ),
        ("nodes", [], {}, "unknown input: no Nodes were handed in, so that there may be more control planes"),
        ("disruption-budget", [], {}, "unknown input: no disruption budgets were handed in"),
        (
            "disruption-budget",
            [{**BUDGET, "spec": {"maxUnavailable": 0}}],
            {},
            "stop 1.yaml: PodDisruptionBudget/apps/db: lets no pod go: maxUnavailable is 0",
        ),
        (
            "disruption-budget",
            [
                {**BUDGET, "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "db"}}}},
                workload("Deployment", "db"),
            ],
            {},
            "stop 1.yaml: PodDisruptionBudget/apps/db: lets no pod go: minAvailable is 1, and there are no more"
            " replicas",
        ),
        (
            "cilium-endpoint",
            [workload(name="cilium", container={"env": [{"name": "KUBERNETES_SERVICE_PORT", "value": "7445"}]})],
            {},
            "stop 1.yaml: DaemonSet/apps/cilium.k8sServicePort: looks for the API at port 7445 (KubePrism), which"
            " kubeadm's machines have not",
        ),
        (
            "cilium-envoy",
            [workload(name="cilium-envoy")],
            {},
            "warning 1.yaml: DaemonSet/apps/cilium-envoy.updateStrategy: restarts on kubeadm's machines too, and cuts"
            " the connections that go through it (updateStrategy)",
        ),
        ("local-volume", [], {}, "unknown input: no PersistentVolumes were handed in"),
        (
            "cloud-provider",
            [node("cp-1", "10.0.0.11", taints=[{"key": "node.cloudprovider.kubernetes.io/uninitialized"}])],
            {},
            "stop 1.yaml: Node/cp-1.taints: still waits for the cloud controller, as each Talos node would",
        ),
        ("clock", [CP], {}, "unknown input: whether the clock follows a time server is not known of cp-1"),
        (
            "clock",
            [CP, "kind: NodeEvidence\nnode: cp-1.corp.test\nsynchronized: no\n"],
            {},
            "stop 2.yaml: synchronized: the clock follows no time server",
        ),
        (
            "node-ports",
            [
                CP,
                evidence("cp-1", reaches={f"10.0.0.31:{port}": "refused" for port in (2379, 2380, 10250)}),
                evidence("probe", reaches={f"10.0.0.11:{port}": "open" for port in (2380, 6443, 10250)}),
            ],
            {},
            "unknown input: nobody has tried the way from where Talos's machines will be to cp-1:2379",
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
            "stop 3.yaml: reaches: nothing listens at cp-1:2379",
        ),
    ],
)
def test_what_stands_in_the_way_is_said_with_weight_and_place(
    check: str, documents: list[object], changes: dict[str, Any], expected: str
) -> None:
    assert said(checked(*documents, **changes), check) == [expected]


@pytest.mark.parametrize(("must", "cure"), [(2, "wait until all its pods are healthy"), (3, "let it allow one")])
def test_a_living_budget_that_lets_no_pod_go_names_what_helps(must: int, cure: str) -> None:
    budget = {**BUDGET, "status": {"expectedPods": 3, "desiredHealthy": must, "currentHealthy": 2}}
    (found,) = [each for each in checked(budget).of(Severity.STOP) if each.check == "disruption-budget"]
    assert found.cure.startswith(cure)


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
def test_what_is_right_is_not_mentioned(check: str, documents: list[object], changes: dict[str, Any]) -> None:
    assert said(checked(*documents, **changes), check) == []


@pytest.mark.parametrize(("alone", "weight"), [(True, ["stop"]), (None, ["warning"]), (False, [])])
def test_calico_is_found_where_the_stack_opens_ciliums_ports_alone(alone: bool | None, weight: list[str]) -> None:
    found = said(checked(workload(name="calico-node"), opens_cilium_alone=alone), "cni-ports")
    assert [each.partition(" ")[0] for each in found] == weight


def test_a_waiver_accepts_a_check_or_one_object_alone() -> None:
    pods = [workload(name=name, volumes=[{"name": "a", "hostPath": {"path": "/srv"}}]) for name in ("one", "two")]
    report = checked(*pods, waive={"host-path@apps/one": "runs on workers of its own"})
    assert [each.about for each in report.problems if each.finding.check == "host-path"] == ["apps/two"]
    assert [each.reason for each in report.waived] == ["runs on workers of its own"]
    assert not said(checked(*pods, waive={"host-path": "all are labelled"}), "host-path")


def test_a_waiver_that_waives_nothing_stops_the_move() -> None:
    found = checked(waive={"host-paths": "x", "cilium-envoy": "y"}).of(Severity.STOP)
    assert [str(each) for each in found if str(each.place) == "--waive"] == [
        "--waive: host-paths waives nothing; leave it out (is it host-path?)",
        "--waive: cilium-envoy waives nothing; leave it out",
    ]


def test_a_report_is_clean_only_when_nothing_stops_and_nothing_is_unknown() -> None:
    report = checked()
    unknown = dict.fromkeys((each.finding.check for each in report.problems), "seen by hand")
    assert not report.is_clean and checked(waive=unknown).is_clean
    del unknown["clock"]
    assert not checked(waive=unknown).is_clean


def test_every_check_has_an_id_and_says_what_it_asks_for() -> None:
    assert all(each.says and name == name.lower() for name, each in CHECKS.items())


def test_the_secret_half_of_a_token_is_in_no_finding() -> None:
    report = checked(token(expiration="2020-01-01T00:00:00Z"))
    assert "0123456789abcdef" not in repr(report)


def test_what_is_written_cures_what_was_found() -> None:
    agent = {"securityContext": {"capabilities": {"add": ["SYS_MODULE"]}}}
    objects = read_texts({"a": configuration(), "b": json.dumps(workload(name="cilium", container=agent))})
    plan = Plan(Version(1, 13, 9), NOW, "abcdef")
    files = cures(Cluster(objects, plan), ("abcdef", "0123456789abcdef"))
    assert not said(checked(files["bootstrap-token.yaml"]), "bootstrap-token")
    (values,) = load(files["cilium-values.yaml"])
    assert (values["updateStrategy"], values["k8sServiceHost"]) == ({"type": "OnDelete"}, "lb.example.net")
    assert "SYS_MODULE" not in values["securityContext"]["capabilities"]["ciliumAgent"]
    account, role, binding = load(files["health-probe.yaml"])
    assert binding["roleRef"]["name"] == role["metadata"]["name"]
    assert binding["subjects"][0]["name"] == account["metadata"]["name"]


def test_a_dead_master_is_one_finding_and_no_evidence_is_asked_of_it() -> None:
    dead = node("cp-2", "10.0.0.12")
    dead["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    about_it = [each for each in checked(CP, dead).problems if "cp-2" in str(each.finding)]
    assert [(each.severity, each.finding.check) for each in about_it] == [(Severity.UNKNOWN, "nodes")]
    assert said(checked(CP, dead, waive={"nodes@cp-2": "it burnt"}), "nodes") == []


def test_settings_are_judged_as_they_run() -> None:
    stale: dict[str, Any] = {"apiServer__extraArgs": arguments(oidc_ca_file="/etc/ca.pem")}
    assert said(checked(api_server("--token-auth-file=/etc/tokens"), **stale), "settings") == [
        "stop 1.yaml: --token-auth-file: /etc/tokens is a path of the machine, which Talos has not"
    ]
