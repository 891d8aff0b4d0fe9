"""The golden files: every patch and the final configuration of every node of these stacks, byte for byte."""

from pathlib import Path

from ruamel.yaml import YAML

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.generation import arguments
from talos_stacks.machineconfig.placeholder import all_shown, placeholder_bundle, shown
from talos_stacks.machinery import generate_configuration
from talos_stacks.topology import Topology, load
from tests.machineconfig.stacks import PATCHES, render_cluster
from tests.topology.stacks import HERE, clusters

ROOT = PATCHES.parent
FOLDER = ROOT / "tests" / "golden" / "render"
FINAL = ROOT / "tests" / "golden" / "final"
_NAMES = ("documents-alone", "ipv6-alone", "ipv6-first", "mirrors-with-paths", "mixed-architectures")
EXAMPLES = [HERE / "valid" / f"{name}.yaml" for name in _NAMES]
"""What no stack of the repo has."""


def stacks() -> dict[str, Topology]:
    """The topologies of the repo's stack files, and of the examples, by stack."""
    found = {}
    for path in (*clusters(), *EXAMPLES):
        config = YAML(typ="safe", pure=True).load(path.read_text(encoding="utf-8"))["config"]
        found[path.stem.removeprefix("Pulumi.")] = load(config["talos-stacks:cluster"])
    return found


def everything() -> dict[Path, dict[Path, str]]:
    """What every golden file must hold, by the folder of its kind. A secret stands in it as a mark."""
    return {FOLDER: renderings(), FINAL: finals()}


def renderings() -> dict[Path, str]:
    """The patches of each node in one file."""
    files = {}
    for stack, topology in stacks().items():
        for name, patches in patches_of(topology).items():
            text = "".join(f"---\n# patches/{patch.source}\n{shown(patch.text)}" for patch in patches)
            files[FOLDER / stack / f"{name}.yaml"] = text
    return files


def finals() -> dict[Path, str]:
    """The final configuration of each node."""
    files = {}
    for stack, topology in stacks().items():
        for name, patches in patches_of(topology).items():
            args = arguments(topology, topology.node(name), patches, placeholder_bundle())
            text = all_shown(generate_configuration(args))
            files[FINAL / stack / f"{name}.yaml"] = text
    return files


def patches_of(topology: Topology) -> dict[str, tuple[Patch, ...]]:
    """Each node's patches."""
    return render_cluster(topology, root=PATCHES)
