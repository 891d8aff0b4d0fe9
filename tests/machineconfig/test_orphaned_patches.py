"""A preview reports patch folders for nodes that no stack has, as after a rename."""

from pathlib import Path

import pytest
import yaml

from talos_stacks.machineconfig.layers import find_orphaned_patches
from talos_stacks.topology import load
from tests.topology.stacks import valid


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """A project with another stack, and patches for a node of each."""
    for folder in ("node/cp-01", "node/other-01", "zone/west"):
        (tmp_path / "patches" / folder).mkdir(parents=True)
    other = valid("three-sites")
    other["nodes"][0]["name"], other["zones"] = "other-01", {**other["zones"], "west": {}}
    write(tmp_path, other)
    return tmp_path


def write(project: Path, cluster: object) -> None:
    (project / "Pulumi.other.yaml").write_text(yaml.safe_dump({"config": {"talos-stacks:cluster": cluster}}))


def orphans(project: Path) -> list[str]:
    return [str(finding) for finding in find_orphaned_patches(load(valid()), project)]


def test_folder_of_another_stack_is_not_orphaned(project: Path) -> None:
    assert orphans(project) == []


def test_folder_of_a_renamed_node_is_reported(project: Path) -> None:
    (project / "patches/node/cp-01").rename(project / "patches/node/cp-1")
    (line,) = orphans(project)
    assert line.startswith("patches/node/cp-1: no stack has a node called cp-1; rename it to cp-01")


def test_folder_of_a_retiring_node_is_not_orphaned(project: Path) -> None:
    cluster = valid()
    cluster["nodes"][-1]["retire"] = True
    (project / "patches/node" / cluster["nodes"][-1]["name"]).mkdir()
    assert list(find_orphaned_patches(load(cluster), project)) == []


def test_nothing_is_reported_if_another_stack_is_unreadable(project: Path) -> None:
    (project / "patches/node/cp-01").rename(project / "patches/node/cp-1")
    for broken in ({}, {"name": "half"}, ["no cluster"]):
        write(project, broken)
        assert orphans(project) == []
    (project / "Pulumi.other.yaml").write_text("config: [")
    assert orphans(project) == []


@pytest.mark.parametrize("image", ["gpu", "default"])
def test_renamed_node_copy_is_detected_by_its_image(image: str, tmp_path: Path) -> None:
    original, copy = valid(), valid()
    for cluster, name in ((original, "theirs"), (copy, "mine")):
        cluster["images"] = {"default": {}, image: {"extensions": ["siderolabs/amdgpu"]}}
        cluster["nodes"][-1] |= {"name": name, "image": image}
    write(tmp_path, original)
    (tmp_path / "patches/node/theirs").mkdir(parents=True)
    (tmp_path / "patches/node/theirs/70-driver.yaml").touch()
    warning = (
        "patches/node/theirs: does not apply to mine of demo, which has the same image gpu; copy it to"
        " patches/node/mine, or put only a .gitkeep there if that node needs none of it"
    )
    assert [str(finding) for finding in find_orphaned_patches(load(copy), tmp_path)] == (
        [warning] if image == "gpu" else []
    )
    (tmp_path / "patches/node/mine").mkdir()
    assert find_orphaned_patches(load(copy), tmp_path) == ()
