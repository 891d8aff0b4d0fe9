"""A Cilium whose agent cannot start on the kernel of Talos 1.15."""

import json

import pytest
from talos_stacks.components.changes.change import StackChange

from talos_stacks.machineconfig.cilium_version import describe_upgrade
from talos_stacks.machineconfig.pod_network import part_of_objects
from talos_stacks.state import StateIndex
from talos_stacks.state.known_findings import KnownFindings
from tests.components.changes.forms import cluster
from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state
from tests.machineconfig.cilium_stacks import cilium_agent, plan_with_files

pytestmark = pytest.mark.slow

OLD, NEW = "v1.14.9", "v1.15.0"
DIGEST = f"@sha256:{'0' * 64}"


@pytest.mark.parametrize(
    ("item", "fix"),
    [
        (cilium_agent(f"quay.io/cilium/cilium:v1.20.1{DIGEST}"), "v1.20.2 or later"),
        (cilium_agent("mirror.example.net:5000/agent:v1.19.7"), "v1.19.8 or later"),
        (cilium_agent("mirror.example.net/cilium:1.18.13", "own"), "v1.18.14 or later"),
        (cilium_agent("quay.io/cilium/cilium:v1.17.18"), "v1.18.14 or later, one minor version at a time"),
        (cilium_agent(f"quay.io/cilium/cilium{DIGEST}", **{"helm.sh/chart": "cilium-1.20.0"}), "v1.20.2 or later"),
        ({"kind": "HelmRelease", "spec": {"chart": {"spec": {"chart": "cilium", "version": "1.20.0"}}}}, "or later"),
        ({"kind": "Application", "spec": {"sources": [{"chart": "cilium", "targetRevision": "1.20.0"}]}}, "or later"),
        (cilium_agent("quay.io/cilium/cilium:v1.20.6", **{"helm.sh/chart": "cilium-1.20.0"}), None),
        *((cilium_agent(f"quay.io/cilium/cilium:v{it}"), None) for it in ("1.18.14", "1.19.8", "1.20.2", "1.21.0")),
        (cilium_agent("quay.io/cilium/cilium-envoy:v1.17.0", "cilium-envoy"), None),
    ],
)
def test_agent_is_recognized_and_its_first_fixed_release_is_named(item, fix):
    broken = part_of_objects((), "network", [item]).broken_cilium
    assert (broken is None) if fix is None else describe_upgrade(broken).endswith(fix)


@pytest.fixture
def plan(tmp_path):
    def build(talos, cilium, *, source="folder"):
        agent = json.dumps(cilium_agent(f"quay.io/cilium/cilium:v{cilium}"))
        changes = {"network.cni": "none", "versions.talos": talos, "versions.contract": "v1.14"}
        if source == "patch":
            manifests = {"cluster": {"inlineManifests": [{"name": "network", "contents": agent}]}}
            files = {"controlplane/70-network.yaml": json.dumps(manifests)}
        else:
            files = {"manifests/cilium/agent.yaml": agent}
            changes["manifests.folders"] = ["cilium"]
            changes["manifests.bootstrapOnly"] = ["cilium"] if source == "bootstrap" else []
        return plan_with_files(tmp_path, cluster("documents", changes), files)

    return build


def rejections(old, new):
    """Return the ids of the checks that stop an update. Without ``old``, the cluster is new."""
    resources = deployed_resources(old) if old else []
    state = read_state(resources)
    known = KnownFindings(new, state, StateIndex(resources))
    checks = [finding.check for finding in new.warned if finding.blocks_if_new and not known.has(finding)]
    return checks + [error.rpartition("[")[2].rstrip("]") for error in errors(StackChange(state, new, PLATFORM))]


@pytest.mark.parametrize("source", ["folder", "patch", "bootstrap"])
def test_new_cluster_and_upgrade_are_rejected(plan, source):
    old, new = (plan(talos, "1.20.0", source=source) for talos in (OLD, NEW))
    assert rejections(None, old) == [] and rejections(None, new) == ["cilium-version"]
    assert "cilium-kernel" in rejections(old, new)


def test_cilium_and_talos_are_upgraded_in_two_updates(plan):
    first, second, third = plan(OLD, "1.20.0"), plan(OLD, "1.20.6"), plan(NEW, "1.20.6")
    (error,) = errors(StackChange(read_state(deployed_resources(first)), third, PLATFORM))
    assert "from v1.20.0 to v1.20.2 or later" in error and "make two updates" in error
    assert rejections(first, second) == rejections(second, third) == []


def test_cluster_with_the_fault_can_be_repaired_in_steps_or_rolled_back(plan):
    broken = plan(NEW, "1.17.5")
    for repair in (broken, plan(NEW, "1.17.18"), plan(NEW, "1.18.14"), plan(OLD, "1.17.5")):
        assert [check for check in rejections(broken, repair) if "cilium" in check] == []
