"""A platform is one package and one table entry. No other code refers to a platform by name."""

from collections.abc import Iterator

import pulumi
import pytest
from talos_stacks.components.nodes import PLATFORMS as COMPONENTS
from talos_stacks.components.nodes.base import NodeComponent

from talos_stacks.findings import Finding
from talos_stacks.topology import Topology, TopologyError, load
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.platforms.base import PlatformKind
from talos_stacks.topology.rules.rule import Rule
from talos_stacks.topology.schema import stack_schema
from tests.topology.samples import CloudNode, CloudSettings
from tests.topology.stacks import ROOT, valid


def check_flavor(topology: Topology) -> Iterator[Finding]:
    for index, node in enumerate(topology.nodes):
        if isinstance(node, CloudNode) and node.flavor == "tiny":
            yield Finding.at(("nodes", index, "flavor"), node.flavor, "is too small", "use a larger one")


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> None:
    platform = PlatformKind("cloud", CloudSettings, CloudNode, "cloud", (Rule(check_flavor),))
    monkeypatch.setitem(PLATFORMS, "cloud", platform)


def raw(flavor: str) -> dict[str, object]:
    def edit(cluster: dict[str, object]) -> None:
        cluster["platform"] = {"kind": "cloud", "region": "north"}
        cluster["nodes"] = [
            {"name": "cp-01", "role": "controlplane", "address": "192.168.1.121", "flavor": flavor},
        ]

    cluster: dict[str, object] = valid("single-node", edit)
    return cluster


@pytest.mark.usefixtures("cloud")
def test_new_platform_loads_with_its_own_classes() -> None:
    topology = load(raw("large"))
    assert isinstance(topology.platform, CloudSettings) and isinstance(topology.nodes[0], CloudNode)
    assert topology.platform.image_platform == "openstack"
    assert "cloud" in stack_schema()["$defs"]


@pytest.mark.usefixtures("cloud")
def test_new_platform_applies_its_own_rules_and_keys() -> None:
    with pytest.raises(TopologyError, match=r"^nodes\[0\]\.flavor: tiny is too small; use a larger one$"):
        load(raw("tiny"))
    other = raw("large")
    other["platform"] = {"kind": "cloud", "region": "north", "datastore": "local-lvm"}
    with pytest.raises(TopologyError, match=r"^platform\.datastore: unknown key"):
        load(other)


def test_shared_code_uses_no_platform_classes() -> None:
    names = [name for platform in PLATFORMS.values() for name in (platform.settings.__name__, platform.node.__name__)]
    for package in ("talos_stacks/topology", "talos_stacks/machineconfig", "components", "talos_stacks/cli"):
        for file in sorted((ROOT / package).rglob("*.py")):
            lists_all = file.parent.name == "topology" and file.name in ("__init__.py", "inputs.py")
            is_platform_code = "platforms" in file.parts or "nodes" in file.parts or lists_all
            assert is_platform_code or not any(name in file.read_text() for name in names), file


def test_every_platform_has_components() -> None:
    assert set(PLATFORMS) == set(COMPONENTS)


def test_platform_packages_share_one_layout() -> None:
    for kind, module in COMPONENTS.items():
        folder = ROOT / "talos_stacks/topology/platforms" / kind.replace("-", "_")
        files = {file.name for file in folder.glob("*.py")}
        assert files >= {"__init__.py", "rules.py", "settings.py"}, folder
        assert PLATFORMS[kind].settings.__module__ == f"talos_stacks.topology.platforms.{folder.name}.settings"
        assert PLATFORMS[kind].node.__module__ == f"talos_stacks.topology.platforms.{folder.name}.settings"
        loaded = module()
        assert issubclass(loaded.Platform, pulumi.ComponentResource), kind  # type: ignore[arg-type]
        if loaded.creates_machines:
            assert issubclass(loaded.Node, NodeComponent), kind  # type: ignore[arg-type]
        assert callable(loaded.environment), kind
