"""Build the golden files: the rendered patches and the final config of every node of the example stacks."""

from pathlib import Path

from ruamel.yaml import YAML

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle, with_all_markers, with_markers
from talos_stacks.machinery import generate_configuration
from talos_stacks.topology import Topology, load
from tests.machineconfig.stacks import PATCHES, render_cluster
from tests.topology.stacks import HERE, clusters

ROOT = PATCHES.parent
FOLDER = ROOT / "tests" / "golden" / "render"
FINAL = ROOT / "tests" / "golden" / "final"
_NAMES = ("documents-alone", "ipv6-alone", "ipv6-first", "mirrors-with-paths", "mixed-architectures")
EXAMPLES = [HERE / "valid" / f"{name}.yaml" for name in _NAMES]
"""Fixtures with features that none of the example stacks has."""


def stacks() -> dict[str, Topology]:
    """Return the topologies of the example stacks and of those fixtures, by name."""
    topologies = {}
    for path in (*clusters(), *EXAMPLES):
        config = YAML(typ="safe", pure=True).load(path.read_text(encoding="utf-8"))["config"]
        topologies[path.stem.removeprefix("Pulumi.")] = load(config["talos-stacks:cluster"])
    return topologies


def everything() -> dict[Path, dict[Path, str]]:
    """Return the expected contents of every golden file, by directory. Secrets appear as markers."""
    return {FOLDER: renderings(), FINAL: finals()}


def renderings() -> dict[Path, str]:
    """Return one file per node with all its rendered patches."""
    files = {}
    for stack, topology in stacks().items():
        for name, patches in patches_of(topology).items():
            text = "".join(f"---\n# patches/{patch.source}\n{with_markers(patch.text)}" for patch in patches)
            files[FOLDER / stack / f"{name}.yaml"] = text
    return files


def finals() -> dict[Path, str]:
    """Return one file per node with its final config."""
    files = {}
    for stack, topology in stacks().items():
        for name, patches in patches_of(topology).items():
            args = generate_args(topology, topology.node(name), patches, placeholder_bundle())
            text = with_all_markers(generate_configuration(args))
            files[FINAL / stack / f"{name}.yaml"] = text
    return files


def patches_of(topology: Topology) -> dict[str, tuple[Patch, ...]]:
    """Return each node's rendered patches."""
    return render_cluster(topology, root=PATCHES)
