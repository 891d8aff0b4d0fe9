"""Load the stack file fixtures in valid/, warned/ and invalid/, optionally with small edits."""

import copy
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tests.examples import parse_stack_file
from tests.versions import DEFAULT

HERE = Path(__file__).parent
ROOT = HERE.parents[1]
CLUSTER_KEY = "talos-stacks:cluster"
FOLDERS = ("valid", "warned", "invalid")


def stack_files(folder: str) -> list[Path]:
    """Return the stack files in one fixture directory."""
    return sorted((HERE / folder).glob("*.yaml"))


def clusters() -> list[Path]:
    """Return the repository's example stack files that define a cluster."""
    return [file for file in sorted(ROOT.glob("Pulumi.*.yaml")) if CLUSTER_KEY in read(file)["config"]]


def stack_text(file: Path) -> str:
    """Return the text of a stack file. In a fixture, ``versions: default`` stands for those of a new cluster."""
    return file.read_text().replace("versions: default", f"versions: {json.dumps(DEFAULT)}")


def read(file: Path) -> Any:
    """Parse a whole stack file."""
    return parse_stack_file(stack_text(file))


def cluster(file: Path) -> Any:
    """Return the value of the cluster key of a stack file."""
    return read(file)["config"][CLUSTER_KEY]


def expected_messages(file: Path) -> list[str]:
    """Return the messages that a fixture expects. They are its ``# `` comment lines."""
    lines = file.read_text().splitlines()
    return [line.removeprefix("# ") for line in lines if line.startswith("# ")]


def valid(name: str = "proxmox", edit: Callable[[Any], object] | None = None) -> Any:
    """Return a cluster from valid/ or warned/, changed by ``edit``."""
    paths = (path for folder in ("valid", "warned") if (path := HERE / folder / f"{name}.yaml").exists())
    raw = copy.deepcopy(cluster(next(paths)))
    if edit:
        edit(raw)
    return raw
