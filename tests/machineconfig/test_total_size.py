"""Patches and manifests that are too large together are rejected before they are read or parsed."""

from pathlib import Path

import pytest

from talos_stacks.core import limits
from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.charts import chart_path
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.sources import Sources, TotalSizeError, require_file_sizes
from talos_stacks.topology import load

MIB = 2**20
INCLUDE = '# {{ include("manifests/large.txt") }}\nmachine: {}\n'


def cluster(workers=1, **manifests):
    names = ["cp1", *(f"w{number}" for number in range(workers))]
    return {
        "name": "big",
        "versions": {"talos": "v1.13.9", "kubernetes": "v1.34.3", "contract": "v1.13"},
        "secrets": {"generate": True},
        "network": {"nodes": "10.9.0.0/24", "gateway": "10.9.0.1", "nameservers": ["10.9.0.1"]},
        "platform": {"kind": "bare-metal"},
        "manifests": manifests,
        "nodes": [
            {
                "name": name,
                "role": "worker" if index else "controlplane",
                "address": f"10.9.0.{10 + index}",
                "installDisk": {"serial": name},
            }
            for index, name in enumerate(names)
        ],
    }


@pytest.fixture
def root(tmp_path):
    return tmp_path / "patches"


def write(root: Path, source: str, text: str = "", size: int = 0) -> None:
    """A file with a ``size`` is sparse, and is not valid YAML."""
    path = root / source
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("w") as file:
        file.write(text)
        file.truncate(size or len(text))


def error_of(raw, root) -> str:
    with pytest.raises(PlanError) as caught:
        make_plan(raw, patches=root)
    (line,) = caught.value.lines
    return line


@pytest.mark.parametrize(
    ("folder", "node"), [("all", "cp1"), ("worker", "w0"), ("node/w0", "w0"), ("manifests/shop", "cp1")]
)
def test_files_of_one_node_are_rejected_without_being_read(root, monkeypatch, folder, node):
    for number in range(11):
        write(root, f"{folder}/70-{number}.yaml", size=(4 if number == 5 else 3) * MIB)
    monkeypatch.setattr("talos_stacks.machineconfig.sources._read", lambda *_: pytest.fail("a file was read"))
    error = error_of(cluster(folders=["shop"]), root)
    assert f"the patches and manifests of {node} reach 34.0 MiB in total, over the limit of 32 MiB" in error
    assert f"the largest files: patches/{folder}/70-5.yaml (4.0 MiB), " in error


def test_charts_count_but_the_renderings_of_other_charts_do_not(root):
    chart = {"repository": "https://charts.example.net", "version": "1.0.0", "namespace": "a"}
    names = [f"c{number}" for number in range(9)]
    topology = load(cluster(charts=dict.fromkeys(names, chart)))
    for name in names:
        write(root, chart_path(topology, name), size=4 * MIB)
    with pytest.raises(TotalSizeError, match=r"36\.0 MiB"):
        require_file_sizes(topology, Sources(root))
    require_file_sizes(load(cluster(charts=dict.fromkeys(names[:7], chart))), Sources(root))


def test_shared_files_count_once_and_those_of_single_nodes_add_up(root):
    write(root, "all/70-shared.yaml", size=3 * MIB)
    for number in range(50):
        write(root, f"node/w{number}/70-own.yaml", size=3 * MIB)
    require_file_sizes(load(cluster(workers=41)), Sources(root))
    assert "of all nodes reach 129.0 MiB in total, over the limit of 128 MiB" in error_of(cluster(workers=42), root)


def test_file_that_is_too_large_by_itself_keeps_its_own_error(root):
    write(root, "all/70-huge.yaml", size=200 * MIB)
    assert "is larger than 4194304 bytes" in error_of(cluster(), root)


@pytest.mark.parametrize(("folder", "subject"), [("all", "patches of cp1"), ("manifests/shop", "manifests")])
def test_templates_stop_growing_at_the_limit(root, folder, subject):
    write(root, "manifests/large.txt", "x" * 3 * MIB)
    for number in range(50):
        write(root, f"{folder}/70-{number}.yaml.j2", INCLUDE)
    assert f"the rendered {subject} reach 33.0 MiB" in error_of(cluster(folders=["shop"]), root)


@pytest.mark.parametrize(("suffix", "is_rejected"), [("", False), ("# {{ node.name }}\n", True)])
def test_renderings_add_up_only_if_they_differ_between_the_nodes(root, monkeypatch, suffix, is_rejected):
    monkeypatch.setattr(limits, "STACK_PATCH_BYTES", MIB)
    write(root, "manifests/large.txt", "x" * (MIB // 2))
    write(root, "all/70-large.yaml.j2", INCLUDE + suffix)
    _, errors = unchecked_plan(load(cluster(workers=2)), root)
    assert ["the rendered patches of all nodes" in error.message for error in errors] == [True] * is_rejected
