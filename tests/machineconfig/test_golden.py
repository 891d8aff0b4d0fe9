"""The rendered patches and final configs of the example stacks match their golden files."""

from pathlib import Path

import pytest

from tests.machineconfig import golden
from tests.machineconfig.stacks import PATCHES, check_patches, render_cluster

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("folder", [golden.FOLDER, golden.FINAL], ids=["patches", "final"])
def test_every_node_matches_its_golden_file(folder: Path) -> None:
    expected = golden.everything()[folder]
    actual = {path: path.read_text(encoding="utf-8") for path in folder.glob("*/*.yaml")}
    assert {path.relative_to(golden.ROOT) for path in actual} == {path.relative_to(golden.ROOT) for path in expected}
    for path, text in expected.items():
        assert actual[path] == text, f"{path.relative_to(golden.ROOT)}: run `make golden` to regenerate it"


def test_example_stacks_have_no_patch_findings() -> None:
    for topology in golden.stacks().values():
        assert check_patches(topology, render_cluster(topology, root=PATCHES)) == ()


def test_only_the_gpu_node_loads_nvidia_modules() -> None:
    nodes = {path.stem for path, text in golden.renderings().items() if "nvidia_uvm" in text}
    assert nodes == {"talos-gpu-01"}
