"""Random topologies and patches must not crash, leak a secret, or pass the preview and then fail on a node."""

import shutil
import tempfile
from pathlib import Path
from typing import Any

import pytest
from hypothesis import event, example, given
from hypothesis import strategies as st

from tests.fuzz import patches, topologies
from tests.fuzz.attempt import attempt
from tests.fuzz.profile import examples
from tests.machineconfig.stacks import BARE_METAL, OLD, PATCHES, raw, write
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.exhaustive

STACKS: list[dict[str, Any]] = [{}, BARE_METAL, {"versions": CONTRACT_1_13}, {"versions": OLD}]


@examples(120)
@given(topologies.topologies())
def test_random_topology_fails_preview_or_is_accepted_by_nodes(topology: Any) -> None:
    event("accepted" if attempt(topology, PATCHES) else "rejected")


@examples(300)
@given(st.sampled_from(STACKS), patches.files())
@example({}, {"all/90-fuzz.yaml": '{"machine": {"$patch": "delete"}}'})
def test_random_patch_fails_preview_or_is_accepted_by_nodes(changes: dict[str, Any], files: dict[str, str]) -> None:
    with tempfile.TemporaryDirectory() as folder:
        root = Path(folder) / "patches"
        shutil.copytree(PATCHES, root)
        event("accepted" if attempt(raw(**changes), write(root, files)) else "rejected")
