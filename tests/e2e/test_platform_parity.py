"""The same small cluster gets the same machine configs, hooks and lifecycle on every platform."""

from functools import cache
from typing import Any

import pytest

from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.charts import with_header
from talos_stacks.machineconfig.final_config import FinalConfig, build_final_config
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.topology import load
from talos_stacks.topology.platforms import PLATFORMS
from tests.components.mocked import Request, requests
from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.kubernetes_api import scheduling_summary
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal, kind_and_name
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.e2e.support.upgrades import set_talos_version
from tests.versions import INSTALLED_KUBERNETES, NEXT_TALOS_PATCH

pytestmark = [pytest.mark.slow, pytest.mark.xdist_group("kubernetes")]

CONTROL_PLANE, WORKER = NODES = ("small-controlplane", "small-worker")
PLATFORM_SETTINGS = {
    ("UnattendedInstallConfig",): "the system disk, and the platform's installer",
    ("LinkConfig",): "the name of the NIC, and its static address",
    ("DHCPv4Config",): "whether the NIC gets its address from the platform",
    ("v1alpha1", "machine", "certSANs"): "an external address that leads to the node",
    ("KubeAPIServerConfig", "certExtraSANs"): "an external address that leads to the API server",
    ("v1alpha1", "cluster", "externalCloudProvider"): "whether a cloud controller manager initializes the Nodes",
    ("v1alpha1", "cluster", "inlineManifests"): "the cloud controller manager",
}
"""The only settings that may depend on the platform: the kind of their document, and their leading keys."""
MACHINE_GATES = {"health gate before machine change", "health gate after machine change", "a machine failed"}
"""The hooks around a change that reboots a VM."""
WITHOUT_VMS = {"bare-metal"}
"""Platforms on which the program neither creates nor deletes machines."""
PROVIDER_IDS = {"scaleway": "scaleway://instance/fr-par-1"}
"""The prefix of each Node's provider ID, on platforms with a cloud controller manager."""
CNI_MANIFEST = """kind: DaemonSet
apiVersion: apps/v1
metadata: { name: network, namespace: kube-system }
spec:
  selector: { matchLabels: { app: network } }
  template:
    metadata: { labels: { app: network } }
    spec:
      hostNetwork: true
      tolerations: [{ operator: Exists }]
      containers: [{ name: agent, image: "registry.example.net/network:1.0.0" }]
      volumes: [{ name: cni, hostPath: { path: /etc/cni/net.d } }]
"""


@cache
def plan_for(kind: str) -> Plan:
    return make_plan(small_cluster(kind), patches=CHECKOUT / "patches")


@cache
def configuration(kind: str, name: str) -> dict[tuple, Any]:
    """Return every value of a node's final machine config, by its document's title and its keys."""
    plan = plan_for(kind)
    final = build_final_config(plan.topology, plan.topology.node(name), plan.patches[name])
    assert isinstance(final, FinalConfig)
    documents = final.configuration.documents
    return {(document.title, *path): value for document in documents for path, value in leaves(document.values)}


def paths_that_differ(kind: str) -> set[tuple]:
    """Return the document kinds and keys at which a platform's machine configs differ from those on bare metal."""
    pairs = [(configuration(kind, name), configuration("bare-metal", name)) for name in NODES]
    paths = {path for one, other in pairs for path in one.keys() | other.keys() if one.get(path) != other.get(path)}
    return {(title.partition("/")[0], *keys) for title, *keys in paths}


def is_part_of(path: tuple, setting: tuple) -> bool:
    return path[: len(setting)] == setting


@pytest.mark.parametrize("kind", PLATFORMS)
def test_machine_configs_differ_only_in_platform_fields(kind: str) -> None:
    paths = paths_that_differ(kind)
    assert not [path for path in paths if not any(is_part_of(path, setting) for setting in PLATFORM_SETTINGS)]
    image = ("UnattendedInstallConfig", "installer", "image")
    installers = (configuration(platform, WORKER)[image] for platform in (kind, "bare-metal"))
    assert len({image.rpartition("/")[2] for image in installers}) == 1, "the same Talos with the same extensions"


def test_every_platform_field_differs_on_some_platform() -> None:
    paths = set().union(*map(paths_that_differ, PLATFORMS))
    assert not [setting for setting in PLATFORM_SETTINGS if not any(is_part_of(path, setting) for path in paths)]


@cache
def registrations(kind: str) -> dict[tuple[str, str], Request]:
    """Return the registration of each of the cluster's resources."""
    secrets = dict.fromkeys((*plan_for(kind).secrets, *PLATFORMS[kind].secrets), "made up")
    return requests(small_cluster(kind), secrets=secrets, preview=True)


def hook_names(request: Request) -> set[str]:
    """Return the hooks around an update of a resource."""
    return {*request.hooks.before_update, *request.hooks.after_update, *request.hooks.on_error}


@pytest.mark.parametrize("kind", PLATFORMS)
def test_resources_have_the_same_hooks_on_every_platform(kind: str) -> None:
    actual, baseline = registrations(kind), registrations("bare-metal")
    common = baseline.keys() - {("Platform", "bare-metal")}
    for key in common:
        assert (actual[key].hooks, actual[key].protect) == (baseline[key].hooks, baseline[key].protect), key
    machines = {name: request.protect for (_, name), request in actual.items() if hook_names(request) >= MACHINE_GATES}
    assert machines == ({} if kind in WITHOUT_VMS else dict.fromkeys(NODES, False))


@pytest.mark.parametrize("kind", sorted({*PLATFORMS} - WITHOUT_VMS))
def test_control_plane_leaves_etcd_before_its_vm_is_replaced(kind: str) -> None:
    """These options make Pulumi delete the Membership first, then the VM, and configure the new VM.

    test_homelab.py shows that order with Pulumi.
    """
    parts = {part: request for (part, name), request in registrations(kind).items() if name == CONTROL_PLANE}
    (vm,) = (request for request in parts.values() if hook_names(request) >= MACHINE_GATES)
    membership = parts["Membership"]
    suffix = f"{vm.type}::{CONTROL_PLANE}"
    assert vm.deleteBeforeReplace and membership.deleteBeforeReplace
    for urns in (membership.replace_with, membership.dependencies):
        assert any(urn.endswith(suffix) for urn in urns)
    for part in ("Release", "ConfigurationApply"):
        assert f"Membership {CONTROL_PLANE}" in map(kind_and_name, parts[part].replace_with)


def deploy_with_cni_chart(rehearsal: Rehearsal, kind: str) -> None:
    rehearsal.topology = small_cluster(kind)
    rehearsal.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    rehearsal.topology["network"]["cni"] = "none"
    if kind == "scaleway":  # The first update must reach the nodes through port forwards that it creates itself.
        rehearsal.topology |= OPEN_FORWARDS
        rehearsal.topology["platform"]["talosApi"] = {"open": True}
    chart = {"repository": "https://charts.example.net", "version": "1.0.0", "digest": f"sha256:{'0' * 64}"}
    rehearsal.topology["manifests"]["charts"] = {"network": chart}
    rehearsal.patch("manifests/small/network.yaml", with_header(load(rehearsal.topology), "network", CNI_MANIFEST))
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()


def schematics(rehearsal: Rehearsal) -> dict[str, str]:
    return {name: machine["schematic"] for name, machine in rehearsal.machines().items()}


def upgrade_talos(rehearsal: Rehearsal) -> list[tuple[str, str]]:
    """Upgrade Talos, and return the installations and reboots in order."""
    since = set_talos_version(rehearsal, NEXT_TALOS_PATCH)
    rehearsal.up()
    entries = rehearsal.journal()[since:]
    return [(entry["machine"], entry["event"]) for entry in entries if entry["event"] in ("installed", "reboot")]


def assert_destroys_cleanly(rehearsal: Rehearsal, kind: str) -> None:
    rehearsal.cli("destroy", "--yes")
    assert rehearsal.state() == rehearsal.journal("violation") == []
    stages = {name: machine["stage"] for name, machine in rehearsal.machines().items()}
    assert stages == (dict.fromkeys(NODES, "maintenance") if kind in WITHOUT_VMS else {})


@pytest.mark.stack
@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", sorted({*PLATFORMS} - {"scaleway"}))  # test_staging.py kills updates on Scaleway.
def test_killed_first_update_resumes_and_patch_rolls_out_in_order(rehearsal: Rehearsal, kind: str) -> None:
    rehearsal.topology = small_cluster(kind)
    rehearsal.save()
    rehearsal.start()
    kill_and_recover(rehearsal, "configuration")
    rehearsal.up()
    since = len(rehearsal.journal())
    rehearsal.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    rehearsal.up()
    assert rehearsal.machines_with("configuration", since) == [*NODES]
    assert_destroys_cleanly(rehearsal, kind)


@pytest.mark.stack
@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", PLATFORMS)
def test_cluster_runs_pods_is_upgraded_and_is_destroyed(
    rehearsal: Rehearsal, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    deploy_with_cni_chart(rehearsal, kind)
    kubeconfig = rehearsal.kubeconfig()
    summary = rehearsal.call(scheduling_summary, kubeconfig)
    assert summary["runtimeClasses"] == ["gvisor", "kata"]
    assert summary["taints"] == ["node-role.kubernetes.io/control-plane"]
    prefixes = [provider_id.rpartition("/")[0] for provider_id in summary["providerIDs"].values()]
    assert prefixes == [PROVIDER_IDS.get(kind, "")] * 2

    before = schematics(rehearsal)
    events = upgrade_talos(rehearsal)
    assert events == [(name, event) for name in NODES for event in ("installed", "reboot")]
    assert schematics(rehearsal) == before, "the nodes must keep gVisor and Kata"
    assert rehearsal.steps() == {} and rehearsal.call(scheduling_summary, kubeconfig) == summary
    assert_destroys_cleanly(rehearsal, kind)


@pytest.mark.stack
@pytest.mark.exhaustive
def test_first_update_fails_until_the_cloud_controller_has_a_valid_key(rehearsal, monkeypatch):
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    rehearsal.topology = small_cluster("scaleway") | OPEN_FORWARDS
    rehearsal.topology["platform"]["talosApi"] = {"open": True}
    rehearsal.topology["versions"]["kubernetes"] = INSTALLED_KUBERNETES
    rehearsal.topology["rollout"] = {"timeout": 90}
    rehearsal.save()
    rehearsal.start()
    rehearsal.pulumi("config", "set", "--secret", "scalewayClusterAccessKey", "mistyped")
    output = " ".join(rehearsal.up(fails=True).split())
    assert "the cloud controller manager has not initialized" in output
    assert "pod kube-system/scaleway-cloud-controller-manager-" in output
    assert "has initialized its Node" in rehearsal.cli_result("status").stdout
    rehearsal.cli("access", "--role", "os:admin", "--out", "admin.talosconfig")

    rehearsal.pulumi("config", "set", "--secret", "scalewayClusterAccessKey", "SCW" + "X" * 17)
    rehearsal.up()
    assert all(rehearsal.call(scheduling_summary, rehearsal.kubeconfig())["providerIDs"].values())
