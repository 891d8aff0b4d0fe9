"""Flags, feature gates and admission plugins are checked against the version of each component."""

from pathlib import Path

import pytest

from tests.machineconfig.stacks import TALOS_NETWORK, errors_and_warnings

pytestmark = pytest.mark.slow

V1_35 = {"talos": "v1.13.9", "kubernetes": "v1.35.5", "contract": "v1.13"}
TALOS_1_14 = {"talos": "v1.14.2", "kubernetes": "v1.37.1", "contract": "v1.13"}
DOCUMENTS = TALOS_1_14 | {"contract": "v1.14"}
V1_28 = {"talos": "v1.10.9", "kubernetes": "v1.28.15", "contract": "v1.10"}


def cluster(section: str, arguments: str, more: str = "") -> str:
    return f"cluster: {{{section}: {{extraArgs: {{{arguments}}}, {more}}}}}\n"


def gates(value: str, more: str = "") -> str:
    return cluster("apiServer", f'feature-gates: "{value}", {more}')


def document(kind: str, body: str) -> str:
    return f"apiVersion: v1alpha1\nkind: {kind}\n{body}\n"


def findings(folder: Path, versions: dict[str, str], patch: str) -> tuple[list[str], list[str]]:
    errors, warnings = errors_and_warnings(
        folder, {"controlplane/70-x.yaml.j2": patch}, versions=versions, **TALOS_NETWORK
    )
    return list(errors), [line for line in warnings if line.endswith("[unverified-argument]")]


@pytest.mark.parametrize(
    ("versions", "patch", "expected"),
    [
        (
            V1_35,
            cluster("etcd", "listen-metrics-url: a"),
            "70-x.yaml.j2:1 (cp1): etcd v3.6 will not start: unknown flag listen-metrics-url; fix the name (did you"
            ' mean "listen-metrics-urls"?)',
        ),
        (V1_35, cluster("etcd", "snapshot_count: '1'"), "unknown flag snapshot_count"),
        (V1_35, cluster("etcd", "feature-gates: Nope=true"), "etcd v3.6 will not start: unknown feature gate Nope"),
        (TALOS_1_14, cluster("etcd", "experimental-memory-mlock: 'true'"), "remove it, as v3.7 dropped it"),
        (V1_35, gates("UserNamespacesPodSecurityStandards=true"), "remove it, as v1.35 dropped it"),
        (V1_35, gates("kube:Nope=true"), "unknown feature gate Nope"),
        (V1_35, gates("SidecarContainers=false"), "the feature gate SidecarContainers is locked to true"),
        (V1_35, gates("WatchList"), "the feature gate WatchList is neither true nor false"),
        (V1_35, cluster("apiServer", "enable-admission-plugins: 'AlwaysPullImage'"), "unknown admission plugin"),
        (V1_35, cluster("scheduler", "tls-curve-preferences: '29'"), "upgrade to v1.36, which adds it"),
        (V1_35, cluster("controllerManager", "event-ttl: 1h"), "move it to kube-apiserver"),
        (V1_35, cluster("proxy", "metrics-address: a"), "kube-proxy v1.35 will not start"),
        (V1_35, "machine: {kubelet: {extraArgs: {pod-infra-container-image: a}}}", "kubelet v1.35 will not start"),
        (V1_35, "machine: {kubelet: {extraArgs: {feature-gates: 'kube:WatchList=true'}}}", "gate kube:WatchList"),
        (V1_35, "machine: {kubelet: {extraConfig: {featureGates: {Nope: true}}}}", "unknown feature gate Nope"),
        (V1_35, "cluster: {network: {cni: {name: flannel, flannel: {extraArgs: [--ifac=a]}}}}", "unknown flag ifac"),
        (DOCUMENTS, document("KubeSchedulerConfig", "extraArgs: {nope: a}"), "j2:3 (cp1): kube-scheduler v1.37"),
        (DOCUMENTS, document("KubeletConfig", "config: {featureGates: {Nope: true}}"), "j2:3 (cp1): kubelet v1.37"),
        (DOCUMENTS, document("KubeProxyConfig", "config: {featureGates: {Nope: true}}"), "j2:3 (cp1): kube-proxy"),
        (DOCUMENTS, document("KubeFlannelCNIConfig", "extraArgs: [-nope]"), "flannel v0.28 will not start"),
    ],
)
def test_argument_that_the_version_lacks_is_rejected(tmp_path, versions, patch, expected):
    (error,), warnings = findings(tmp_path, versions, patch)
    assert expected in error and error.endswith("[unknown-argument]") and not warnings


@pytest.mark.parametrize(
    ("versions", "patch"),
    [
        (V1_35, gates("UserNamespacesHostNetworkSupport=true, AllAlpha=false,AllBeta=1,SidecarContainers=True,")),
        (V1_35, gates("kube:WatchListClient=true")),
        (V1_35, gates("APIServerTracing=false", "emulated-version: '1.33'")),
        (V1_35, gates("{{ secret('gates') }}")),
        (V1_35, cluster("apiServer", "event_ttl: 1h, kubelet-port: '10250', requestheader-uid-headers: X-Remote-Uid")),
        (V1_35, cluster("controllerManager", "concurrent_rc_syncs: '5'")),
        (V1_35, cluster("etcd", "experimental-memory-mlock: 'true', feature-gates: LeaseCheckpoint=true")),
        (V1_35, cluster("scheduler", "nope: a") + "machine: {controlPlane: {scheduler: {disabled: true}}}"),
        (TALOS_1_14, cluster("etcd", "experimental-memory-mlock: 'true'", "image: example.net:5000/etcd:3.6.12-0")),
        (TALOS_1_14, "machine: {kubelet: {extraArgs: {housekeeping-interval: 5s}}}"),
        (DOCUMENTS, document("KubeFlannelCNIConfig", "extraArgs: [--iface, eth1, -v=2]")),
        (V1_28, cluster("apiServer", "event-ttl: 1h")),
    ],
)
def test_valid_argument_has_no_finding(tmp_path, versions, patch):
    assert findings(tmp_path, versions, patch) == ([], [])


@pytest.mark.parametrize(
    ("versions", "patch", "expected"),
    [
        (V1_28, gates("Nope=true"), "kube-apiserver v1.28.15 may not start: unknown feature gate Nope in v1.29."),
        (V1_35, cluster("etcd", "nope: a", "image: example.net/etcd:custom"), "etcd with this image may not start"),
        (V1_35 | {"kubernetes": "v1.35.80"}, cluster("scheduler", "tls-curve-preferences: '29'"), "v1.35.80 may not"),
    ],
)
def test_release_without_a_table_only_warns(tmp_path, versions, patch, expected):
    errors, (warning,) = findings(tmp_path, versions, patch)
    assert expected in warning and not errors


@pytest.mark.parametrize(("versions", "tag"), [(V1_35, "v3.7.1"), (TALOS_1_14, "v3.5.26")])
def test_etcd_image_must_have_the_flags_of_talos(tmp_path, versions, tag):
    (error,), _ = findings(tmp_path, versions, f"cluster: {{etcd: {{image: 'example.net/etcd:{tag}'}}}}")
    assert f"etcd {tag} will not start: it lacks the flag" in error and error.endswith("[etcd-image]")


def test_unknown_argument_can_be_waived(tmp_path):
    files = {"controlplane/70-x.yaml": document("KubeAPIServerConfig", "extraArgs: {vendor-flag: a}")}
    waivers = [{"check": "unknown-argument", "reason": "our build has it"}]
    assert errors_and_warnings(tmp_path, files, waivers=waivers)[0] == ()
