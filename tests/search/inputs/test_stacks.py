"""Random topologies and patches must not crash, leak a secret, or pass the preview and then fail on a node."""

import shutil
import tempfile
from pathlib import Path
from random import Random
from typing import Any

import pytest
from hypothesis import strategies as st

from tests.machineconfig.stacks import BARE_METAL, OLD, PATCHES, raw, write
from tests.search.inputs import patches, topologies
from tests.search.inputs.attempt import attempt
from tests.search.inputs.examples import check_examples
from tests.search.seeds import cases
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

STACKS: list[dict[str, Any]] = [{}, BARE_METAL, {"versions": CONTRACT_1_13}, {"versions": OLD}]


def attempt_patches(changes: dict[str, Any], files: dict[str, str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder) / "patches"
        shutil.copytree(PATCHES, root)
        attempt(raw(**changes), write(root, files))


def attempt_topology(topology: Any) -> None:
    attempt(topology, PATCHES)


@cases(every_submission=1, release=25)
def test_random_topology_fails_preview_or_is_accepted_by_nodes(dice: Random) -> None:
    check_examples(attempt_topology, dice, 40, topologies.topologies())


@cases(every_submission=1, release=40)
def test_random_patch_fails_preview_or_is_accepted_by_nodes(dice: Random) -> None:
    check_examples(attempt_patches, dice, 50, st.sampled_from(STACKS), patches.files())


def test_patch_that_deletes_the_machine_section_fails_the_preview(tmp_path: Path) -> None:
    root = shutil.copytree(PATCHES, tmp_path / "patches")
    assert not attempt(raw(), write(root, {"all/90-fuzz.yaml": '{"machine": {"$patch": "delete"}}'}))
