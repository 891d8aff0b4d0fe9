"""patches/stack/NAME/ reaches the nodes of one stack, on every route that renders patches."""

import shutil
from pathlib import Path

import pytest

from talos_stacks import run_with_mocks
from talos_stacks.engine.cluster.context import load_topology
from talos_stacks.engine.contract_raise.patches import other_stacks
from talos_stacks.engine.pull_request.guard import render_stacks
from talos_stacks.engine.stack_file import read
from talos_stacks.machineconfig.layers import find_orphaned_patches
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.topology import load
from tests.cli.support import ROOT, Run
from tests.machineconfig.stacks import write

pytestmark = pytest.mark.slow

NODE = "lab-worker-01"
SOURCE = "stack/copy/70-map.yaml"


def sysctl(value: str) -> str:
    return f'apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  vm.max_map_count: "{value}"\n'


@pytest.fixture
def project(checkout: Path) -> Path:
    """The stacks `lab` and `copy`, whose clusters have the same name. Only `copy` has a patch of its own."""
    shutil.copy(checkout / "Pulumi.lab.yaml", checkout / "Pulumi.copy.yaml")
    write(checkout, {f"patches/{SOURCE}": sysctl("424242")})
    return checkout


def test_stack_overrides_the_platform_and_a_node_overrides_the_stack(project: Path, run: Run) -> None:
    def value(stack: str, node: str) -> str:
        return run("explain", "--stack", stack, node, "machine.sysctls")[1].partition("max_map_count")[2].split()[2]

    write(project, {"patches/platform/bare-metal/99-map.yaml": sysctl("1")})
    write(project, {"patches/node/lab-worker-02/70-map.yaml": sysctl("3")})
    assert (value("lab", NODE), value("copy", NODE), value("copy", "lab-worker-02")) == ('"1"', '"424242"', '"3"')


def test_program_renders_the_patches_of_its_own_stack(project: Path) -> None:
    shutil.copy(ROOT / "__main__.py", project)
    assert "424242" in run_with_mocks(stack="copy", folder=project).machine_configs[NODE]


def test_status_pipelines_and_a_raise_of_the_contract_see_the_patch(project: Path) -> None:
    status, _ = unchecked_plan(load_topology(read("copy", project)), project / "patches")
    for plan in (status, *render_stacks(project)["copy"]):
        assert SOURCE in [patch.source for patch in plan.patches[NODE]]
    assert [other.uses("stack/copy") for other in other_stacks(read("lab", project))] == [True]
    assert [other.uses("stack/copy") for other in other_stacks(read("copy", project))] == [False]


def test_invalid_patch_fails_only_its_own_stack(project: Path, run: Run) -> None:
    write(project, {f"patches/{SOURCE}": "machine: { sysctl: {} }\n"})
    assert run("check", "--stack", "lab")[0] == 0
    code, out, _ = run("check", "--stack", "copy")
    assert code == 2 and f"patches/{SOURCE}:1" in out


def test_hint_keeps_a_control_plane_setting_in_its_stack(project: Path, run: Run) -> None:
    write(project, {f"patches/{SOURCE}": "cluster: { scheduler: { extraArgs: { v: '4' } } }\n"})
    out = run("check", "--stack", "copy")[1]
    assert "between {% if node.is_controlplane %} and {% endif %}" in out and "in controlplane/" not in out


def test_folder_without_a_stack_and_file_without_a_folder_are_reported(project: Path, run: Run) -> None:
    (project / "patches/stack/copy").rename(project / "patches/stack/cpy")
    write(project, {"patches/stack/70-map.yaml": sysctl("1")})
    line = "patches/stack/cpy: no stack with a cluster is called cpy; rename it to copy, or remove it"
    code, out, _ = run("check")
    assert code == 2 and line in out and "patches/stack/70-map.yaml: this file applies to no node" in out
    cluster = read("lab", project).cluster
    assert [str(finding) for finding in find_orphaned_patches(load(cluster, stack="lab"), project)] == [line]
    assert find_orphaned_patches(load(cluster, stack="inline"), project) == ()
