"""One command rehearses the change from the committed stack to the working tree."""

import os
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.checkout import ROOT
from tests.e2e.support.rehearsal import LONGEST_RUN, Rehearsal, example_topology, next_patch
from tests.migration.talos.clusters import ExampleCluster, configurations
from tests.migration.talos.imported import import_example
from tests.pipelines.gitlab import commit, git
from tests.versions import TALOS

pytestmark = pytest.mark.stack

STACKS = sorted(
    path.name.split(".")[1] for path in ROOT.glob("Pulumi.*.yaml") if "talos-stacks:cluster:" in path.read_text()
)


def commit_project(rehearsal: Rehearsal) -> str:
    """Commit the project with its current topology, and return the revision's name in reports."""
    rehearsal.write()
    git(rehearsal.project, "init", "--quiet")
    return f"HEAD ({commit(rehearsal.project)[:7]})"


def rehearse(rehearsal: Rehearsal, *, fails: bool = False, target: str = "") -> str:
    """Write the stack file, run ``talos-stacks rehearse``, and return the output."""
    rehearsal.write()
    lab = [sys.executable, "-m", "talos_stacks.cli", "rehearse", "--project", str(rehearsal.project)]
    result = subprocess.run(
        [*lab, "--stack", rehearsal.stack, "--from-rev", target],
        cwd=ROOT,
        env=os.environ | {"LAB_HOME": str(rehearsal.run.home)},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=LONGEST_RUN,
    )
    assert bool(result.returncode) is fails, result.stdout
    return result.stdout


def page(rehearsal: Rehearsal) -> str:
    return (rehearsal.project / f"out/rehearsal-{rehearsal.stack}.html").read_text()


def raise_versions(rehearsal: Rehearsal) -> str:
    """Select the next patch releases of Talos and Kubernetes, and return the latter."""
    versions = rehearsal.topology["versions"]
    for software in ("talos", "kubernetes"):
        versions[software] = next_patch(versions[software])
    return versions["kubernetes"]


def assert_upgraded(rehearsal: Rehearsal, kubernetes: str) -> None:
    """Assert that every node was upgraded in place, and is healthy."""
    upgraded = [entry["machine"] for entry in rehearsal.journal("installed") if entry["beside"]]
    assert len(upgraded) == len({*upgraded}) == len(rehearsal.topology["nodes"])
    assert {rehearsal.machines()[name]["talos"] for name in upgraded} == {rehearsal.topology["versions"]["talos"]}
    kubelets = {
        entry["machine"]: entry["version"] for entry in rehearsal.journal("kubelet-joined") if "version" in entry
    }
    assert {kubelets[name] for name in upgraded} == {kubernetes}
    assert rehearsal.journal("violation") == []


@pytest.mark.exhaustive
def test_rejected_change_fails_and_upgrade_without_cni_passes(rehearsal: Rehearsal) -> None:
    topology = rehearsal.topology
    topology["nodes"] = topology["nodes"][:1]
    topology["network"]["cni"] = "none"
    head = commit_project(rehearsal)

    topology["network"]["podSubnets"] = ["10.250.0.0/16"]
    for report in (rehearse(rehearsal, fails=True), page(rehearsal)):
        assert head in report and "network.podSubnets" in report

    del topology["network"]["podSubnets"]
    kubernetes = raise_versions(rehearsal)
    output = rehearse(rehearsal, target="HEAD")
    assert head in output and head in page(rehearsal)
    assert "is already running" in output, "the rejected change must leave the lab at HEAD"
    assert_upgraded(rehearsal, kubernetes)


@pytest.fixture
def example(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Rehearsal]:
    rehearsal = Rehearsal(tmp_path, request.param)
    try:
        yield rehearsal
    finally:
        rehearsal.down()


@pytest.mark.exhaustive
@pytest.mark.parametrize("example", STACKS, indirect=True)
def test_example_stack_rehearses_talos_and_kubernetes_upgrades(example: Rehearsal) -> None:
    """The upgrade of a migrated cluster also removes ``kubeadm``, because versions cannot change during a migration."""
    head = commit_project(example)
    if example.topology.pop("kubeadm", None):
        for node in example.topology["nodes"]:
            del node["replaces"]
    kubernetes = raise_versions(example)
    assert head in rehearse(example)
    assert_upgraded(example, kubernetes)


@pytest.mark.exhaustive
@pytest.mark.parametrize("example", ["prod"], indirect=True)
def test_imported_stack_with_unknown_schematic_rehearses_upgrades(example: Rehearsal) -> None:
    schematic = "ab" * 32
    texts = configurations(ExampleCluster(image=f"factory.talos.dev/installer/{schematic}:{TALOS}"))
    del texts["cp-2"]  # two control planes cannot be upgraded without losing quorum
    shutil.rmtree(example.project / "patches")
    example.topology = import_example(texts, example.project).cluster
    commit_project(example)
    kubernetes = raise_versions(example)
    rehearse(example)
    assert_upgraded(example, kubernetes)
    assert {machine["schematic"] for machine in example.machines().values()} == {schematic}


@pytest.mark.exhaustive
def test_added_and_retired_nodes_are_rehearsed_from_the_commit(rehearsal: Rehearsal) -> None:
    """The base has a node that is retired already, whose entry the change deletes."""
    control_plane, _, _, first, second = example_topology("lab")["nodes"]
    rehearsal.topology["nodes"] = [control_plane, first, second | {"retire": True}]
    commit_project(rehearsal)
    added = second | {"name": "lab-worker-03", "address": "127.0.10.23"}
    rehearsal.topology["nodes"] = [control_plane, first | {"retire": True}, added]
    rehearse(rehearsal)
    joined = [name for name, machine in rehearsal.machines().items() if machine["joined"]]
    assert joined == [control_plane["name"], added["name"]]
    assert rehearsal.machines_with("reset") == [first["name"]]


@pytest.mark.exhaustive
def test_health_checks_without_objects_in_the_lab_are_named_and_left_out(rehearsal: Rehearsal) -> None:
    own = {"apiVersion": "kafka.strimzi.io/v1", "kind": "Kafka", "expr": "status.ready"}
    rehearsal.topology["rollout"] = {"healthChecks": [{"preset": "cloudnative-pg", "namespace": "shop"}, own]}
    del rehearsal.topology["nodes"][1:3]
    commit_project(rehearsal)
    rehearsal.patch("worker/91-environment.yaml", "machine: {env: {ROUND: one}}")
    output = rehearse(rehearsal)
    assert "fewest replicas  1 of 2" in output
    for text in (output, page(rehearsal)):
        assert "healthChecks[0] is rehearsed without its selectors" in text and "your Kafka objects" in text


@pytest.mark.exhaustive
def test_move_keeps_its_plan(rehearsal: Rehearsal) -> None:
    del rehearsal.topology["nodes"][1:]
    commit_project(rehearsal)
    rehearsal.topology["nodes"][0]["address"] = "127.0.10.31"
    rehearse(rehearsal)
    assert "moved to 127.0.10.31" in page(rehearsal)
