"""The preflight of an update compares the stack and its machine configs with the settings of the kubeadm cluster."""

import re
import shutil
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any

import pytest

from talos_stacks.findings import FindingsError, Severity, format_path
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.checks.waivers import TOKEN_ISSUER
from talos_stacks.migration.kubeadm.objects import read_texts
from talos_stacks.migration.kubeadm.preflight import MigrationTarget, preflight, repeated_findings
from talos_stacks.migration.kubeadm.preflight.talos_configs import shared_settings
from talos_stacks.migration.kubeadm.source_cluster import SourceCluster
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.migration.kubeadm.clusters import arguments, configuration
from tests.topology.stacks import valid
from tests.versions import CONTRACT_1_13, DEFAULT

UNSUPPORTED: dict[str, Any] = {
    "controlPlaneEndpoint": None,
    "apiServer__extraArgs": arguments(
        etcd_cafile="ca.pem", token_auth_file="/etc/tokens", service_cluster_ip_range="10.9.0.0/16"
    ),
    "apiServer__extraVolumes": [{"name": "own", "hostPath": "/srv/own", "mountPath": "/own"}],
    "apiServer__extraEnvs": [{"name": "HTTPS_PROXY", "value": "http://me:hunter2@proxy"}],
    "controllerManager__extraArgs": arguments(cloud_provider="openstack", cluster_cidr="10.8.0.0/16"),
    "scheduler__extraEnvs": [{"name": "NODE", "valueFrom": {}}],
    "etcd__local__extraEnvs": [{"name": "GOGC", "value": "50"}],
}


@pytest.fixture
def patches(tmp_path):
    return shutil.copytree(ROOT / "patches", tmp_path / "patches")


def target(patches, versions=CONTRACT_1_13, encryption="none"):
    stack = valid("kubeadm") | {"versions": versions, "endpoint": "https://lb.example.net:6443"}
    stack["network"] |= {"podSubnets": ["10.203.0.0/16"], "serviceSubnets": ["10.202.0.0/16"], "dnsDomain": "corp.test"}
    plan = make_plan(stack | {"apiServer": {"encryption": encryption} if encryption else {}}, patches=patches)
    configs = {node.name: plan.final_config(node).configuration for node in plan.topology.controlplanes}
    return replace(MigrationTarget.of(plan.topology, datetime.now(UTC)), configs=configs)


def cluster(**changes):
    return read_texts({"old.yaml": configuration(**changes)})


def blockers(plan, check, waivers=None, **changes):
    found = preflight(cluster(**changes), plan, waivers or {}).with_severity(Severity.ERROR)
    assert "hunter2" not in str([*map(str, found)])
    return [finding for finding in found if finding.check == check]


def paths(plan, check, waivers=None, **changes):
    return {format_path(finding.location.path) for finding in blockers(plan, check, waivers, **changes)}


@pytest.mark.parametrize("versions", [CONTRACT_1_13, DEFAULT], ids=["flags", "document"])
@pytest.mark.parametrize(
    "flags",
    [{}, {"service_account_issuer": ["https://a.test", "https://b.test"]}, {"api_audiences": "vault,api"}],
    ids=["default", "issuers", "audiences"],
)
def test_wrong_issuer_blocks_each_step_until_the_advised_patch_is_added(patches, versions, flags):
    changes = {"apiServer__extraArgs": arguments(**flags)}
    plan = target(patches, versions)
    (finding,) = blockers(plan, "token-issuer", **changes)
    assert finding in repeated_findings(cluster(**changes), plan, {})
    (patches / "controlplane/80-issuer.yaml").write_text(re.search(r"\{.*\}", finding.hint)[0])
    plan = target(patches, versions)
    assert blockers(plan, "token-issuer", **changes) == blockers(plan, "arguments", **changes) == []


def test_missing_flag_of_the_api_server_blocks_until_it_is_added_or_waived(patches):
    changes = {"apiServer__extraArgs": arguments(etcd_prefix="/corp"), "scheduler__extraArgs": arguments(v="4")}
    (finding,) = blockers(target(patches), "arguments", **changes)
    assert "apiServer.extraArgs.etcd-prefix: is set in the cluster, but cp-1, cp-2 and cp-3 would" in str(finding)
    waiver = re.search(r"object: (.*)\)", finding.hint)[1]
    assert blockers(target(patches), "arguments", {f"arguments@{waiver}": "unused"}, **changes) == []
    (patches / "controlplane/80-flag.yaml").write_text("cluster: {apiServer: {extraArgs: {etcd-prefix: /corp}}}")
    (left,) = (
        item for item in preflight(cluster(**changes), target(patches), {}).findings if item.check == "arguments"
    )
    assert (left.severity, left.subject) == (Severity.WARNING, "scheduler.v")


@pytest.mark.parametrize("versions", [CONTRACT_1_13, DEFAULT])
def test_encryption_that_kubeadm_lacks_blocks_until_the_advised_value_is_set(patches, versions):
    (finding,) = blockers(target(patches, versions, encryption=None), "encryption")
    assert blockers(target(patches, versions, re.search(r"encryption: (\w+)", finding.hint)[1]), "encryption") == []


def test_node_without_a_key_cannot_join_an_encrypted_cluster(patches):
    flag = arguments(encryption_provider_config="/etc/keys.yaml")
    (finding,) = blockers(target(patches), "encryption", {"encryption-keys": "converted"}, apiServer__extraArgs=flag)
    assert "would have no key to decrypt with" in finding.message


def test_unsupported_settings_are_rejected_together_with_their_paths(patches):
    plan, changes = (
        target(patches),
        UNSUPPORTED | {"etcd__local__imageTag": "3.4.13-0", "networking__serviceSubnet": None},
    )
    assert paths(plan, "settings", **changes) == {
        "controlPlaneEndpoint",
        *(f"apiServer.extraArgs.{name}" for name in ("etcd-cafile", "token-auth-file", "service-cluster-ip-range")),
        *(f"controllerManager.extraArgs.{name}" for name in ("cloud-provider", "cluster-cidr")),
        *(f"{name}.extraEnvs[0]" for name in ("apiServer", "scheduler", "etcd.local")),
        "apiServer.extraVolumes[0]",
    }
    assert paths(plan, "etcd-version", **changes) == {"etcd.local.imageTag"}
    assert paths(plan, "networks", **changes) == {"networking.serviceSubnet"}
    waiver = {"settings@etcd.extraEnvs.GOGC": "unused"}
    assert paths(plan, "settings", waiver, etcd__local__extraEnvs=UNSUPPORTED["etcd__local__extraEnvs"]) == set()


def test_external_etcd_is_reported_once(patches):
    plan, changes = target(patches), {"etcd__external": {"endpoints": ["https://10.0.0.5:2379"]}}
    assert (paths(plan, "etcd-stacked", **changes), paths(plan, "settings", **changes)) == ({"etcd.external"}, set())


def test_stack_that_contradicts_the_cluster_is_rejected(patches):
    plan = target(patches)
    changes = {"kubernetesVersion": "v1.31.5", "controlPlaneEndpoint": "10.5.0.11", "networking__podSubnet": None}
    assert paths(plan, "kubernetes-version", **changes) == {"kubernetesVersion"}
    assert paths(plan, "networks", **changes) == {"controlPlaneEndpoint", "networking.podSubnet"}
    assert paths(plan, "networks", networking__dnsDomain="other.test") == {"networking.dnsDomain"}


def test_version_that_nodes_have_joined_with_is_not_advised_to_change(patches):
    node = "{kind: Node, metadata: {name: cp-1}, status: {nodeInfo: {osImage: Talos (v1.13.9)}}}"
    objects = [*cluster(kubernetesVersion="v1.31.5"), *read_texts({"nodes.yaml": node})]
    (finding,) = (
        item for item in repeated_findings(objects, target(patches), {}) if item.check == "kubernetes-version"
    )
    assert finding.hint.endswith("go back or waive this")
    assert not any(
        item.check == "kubernetes-version"
        for item in repeated_findings(objects, target(patches), {"kubernetes-version": "upgraded"})
    )


@pytest.mark.parametrize(
    ("changes", "message"),
    [
        ({"etcd__external": {"endpoints": 5}}, "etcd.external.endpoints: 5 is not a list"),
        ({"apiServer__extraEnvs": "TOKEN=hunter2"}, "apiServer.extraEnvs: is not a list"),
    ],
)
def test_invalid_configuration_is_rejected(patches, changes, message):
    with pytest.raises(FindingsError, match=message):
        preflight(cluster(**changes), target(patches), {})


def test_encryption_passes_if_the_cluster_has_keys_too_or_the_stack_has_those_of_another(patches):
    plan, flag = target(patches, encryption=None), arguments(encryption_provider_config="/etc/keys.yaml")
    assert blockers(plan, "encryption", apiServer__extraArgs=flag) == []
    waivers = [{"check": "encryption-keys", "reason": "converted"}]
    rehearsal = load(valid("kubeadm", lambda raw: raw["kubeadm"].update(waivers=waivers)))
    assert blockers(replace(plan, topology=rehearsal), "encryption") == []


def test_oidc_must_be_in_the_stack_but_does_not_excuse_other_flags(patches):
    plan, flags = target(patches), arguments(oidc_issuer_url="https://sso.example.net", oidc_client_id="k8s", v="2")
    found = blockers(plan, "arguments", apiServer__extraArgs=flags)
    assert [finding.subject for finding in found] == ["apiServer.v", "apiServer.oidc-issuer-url"]
    oidc = {"issuer": "https://sso.example.net", "clientId": "k8s"}
    with_oidc = load(valid("kubeadm") | {"apiServer": {"oidc": oidc}})
    found = blockers(replace(plan, topology=with_oidc), "arguments", apiServer__extraArgs=flags)
    assert [finding.subject for finding in found] == ["apiServer.v"]


def test_only_the_settings_that_agree_with_the_cluster_are_shared(patches):
    config = target(patches).configs["cp-1"]

    def shared(**changes):
        return list(shared_settings(SourceCluster(cluster(**changes)), config))

    assert shared() == ["podSubnets", "serviceSubnets", "dnsDomain"]
    assert shared(networking__podSubnet="10.9.0.0/16", networking__dnsDomain=None) == ["serviceSubnets"]
    issuer = arguments(service_account_issuer="https://lb.example.net:6443", api_audiences="")
    assert shared(apiServer__extraArgs=issuer)[0] == TOKEN_ISSUER
