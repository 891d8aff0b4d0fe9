"""A Talos release is one record, every per-release table covers the records, and only the owners compare versions."""

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from talos_stacks.machinery import contract as contracts
from talos_stacks.machinery.component_arguments import FLAG, table_of
from talos_stacks.machinery.releases.compatibility import (
    ETCD_UPGRADE_FROM,
    KUBERNETES_RANGES,
    LIBRARIES,
    NEWEST_TALOS,
    NEXT_KUBERNETES,
    NEXT_TALOS,
    OLDEST_TALOS,
    SUPPORT,
)
from talos_stacks.machinery.releases.talos_features import Since
from talos_stacks.machinery.releases.versions import Contract, ImageRef, Version
from talos_stacks.simulator.image_factory.images import served_minor_version
from tests.machinery.releases.tables import DIGEST, HAND_WRITTEN_TABLES, OWNERS, TALOS_MINORS

ROOT = Path(__file__).resolve().parents[3]
PACKAGE = ROOT / "talos_stacks"


def is_talos_minor(node: ast.AST) -> bool:
    return isinstance(node, ast.Constant) and node.value in TALOS_MINORS


def is_talos_text(node: ast.AST) -> bool:
    match = isinstance(node, ast.Constant) and re.fullmatch(r"v?1\.(\d+)(\.\d+)?", str(node.value))
    return bool(match and int(match[1]) in TALOS_MINORS)


def names_talos_version(node: ast.AST) -> bool:
    """Return whether a node writes a Talos version, or compares with one."""
    match node:
        case ast.Tuple(elts=[ast.Constant(1), minor, *_]):
            return is_talos_minor(minor)
        case ast.Call(func=ast.Name("Contract" | "Version"), args=[ast.Constant(1), minor, *_]):
            return is_talos_minor(minor)
        case ast.Call(func=ast.Name("Since")):
            return True
        case ast.Call(func=ast.Attribute(owner, "after")):
            return "contract" in ast.unparse(owner) and "kubernetes" not in ast.unparse(owner)
        case ast.Assign([ast.Name(name)], value) | ast.AnnAssign(ast.Name(name), _, value):
            return name.isupper() and is_talos_text(value)
        case ast.Compare(left, _, others):
            sides = [left, *others]
            has_minor = any(re.search(r"\bminor(\(.*\))?$|release\[1\]$", ast.unparse(side)) for side in sides)
            has_constant = any(
                is_talos_minor(side) or (isinstance(side, ast.Name) and side.id.isupper()) for side in sides
            )
            return (has_minor and has_constant) or any(map(is_talos_text, sides))
    return False


def sources() -> Iterator[tuple[str, str]]:
    for path in (*PACKAGE.rglob("*.py"), *(ROOT / "components").rglob("*.py")):
        yield path.relative_to(ROOT).as_posix(), path.read_text()


def test_only_the_owners_name_talos_versions():
    """Add a predicate to talos_features.py instead, or a constant to the simulator's releases.py."""
    found = [
        f"{name}:{node.lineno}: {ast.unparse(node)}"
        for name, text in sources()
        if not name.startswith(OWNERS) and re.search(r"\(1, |1\.\d|minor|release\[|\.after\(|Since\(", text)
        for node in ast.walk(ast.parse(text))
        if names_talos_version(node)
    ]
    assert found == []


@pytest.mark.parametrize(
    "code",
    ["release < (1, 14, 0)", "x = Contract(1, 12)", "contract.after(13)", "talos.minor >= _SINCE", 'X = "v1.13.9"'],
)
def test_version_rule_knows_each_notation(code):
    assert any(map(names_talos_version, ast.walk(ast.parse(code))))


def test_only_image_ref_splits_image_references():
    """The port of Talos's validation keeps Talos's own, looser parsing."""
    split = re.compile(r'(?:image|installer)[^.\n]*\.r?(?:partition|split)\("[@:]"')
    found = {name for name, text in sources() if split.search(text)}
    assert found == {"talos_stacks/machinery/releases/versions.py", "talos_stacks/machinery/validation.py"}


@pytest.mark.parametrize("name", HAND_WRITTEN_TABLES)
def test_hand_written_table_covers_every_release(name):
    """Bring the table up to date with the new release, and then the range in its docstring."""
    assert f"Talos 1.{OLDEST_TALOS.minor} to 1.{NEWEST_TALOS.minor}" in (PACKAGE / name).read_text()


@pytest.mark.parametrize("talos", SUPPORT, ids=str)
class TestEveryRelease:
    def test_has_a_structure_table_from_its_library(self, talos):
        table = json.loads((PACKAGE / f"machinery/structure/releases/1.{talos.minor}.json").read_text())
        assert talos not in LIBRARIES or table["source"].endswith(f" {LIBRARIES[talos]}")

    def test_has_its_library_pinned(self, talos):
        if library := LIBRARIES.get(talos):
            pins = ROOT / "tests/oracle/releases" / str(library).removeprefix("v") / "go.mod"
            assert f"pkg/machinery {library}" in pins.read_text()
        else:
            assert talos < min(LIBRARIES)

    @pytest.mark.parametrize(("component", "field"), [("kubelet", "kubernetes_to"), ("etcd", "etcd"), ("flannel",) * 2])
    def test_has_argument_tables(self, talos, component, field):
        """Run `make arguments`."""
        assert getattr(SUPPORT[talos], field) <= max(table_of(component, FLAG).releases)

    def test_has_an_etcd_upgrade_path(self, talos):
        assert SUPPORT[talos].etcd in (*ETCD_UPGRADE_FROM, SUPPORT[NEWEST_TALOS].etcd)

    def test_is_served_in_the_lab(self, talos):
        assert served_minor_version(f"{talos}.0")

    def test_is_in_the_manual(self, talos):
        support = SUPPORT[talos]
        row = f"| {talos} | {support.kubernetes_range} | {support.etcd} |".replace("v", "")
        assert row in (ROOT / "docs/reference/versions.md").read_text()


def test_next_release_has_its_kubernetes_versions():
    assert KUBERNETES_RANGES[NEXT_TALOS].kubernetes_to == NEXT_KUBERNETES


def test_new_release_does_not_change_the_rules_of_older_contracts(monkeypatch):
    following = Contract(1, NEWEST_TALOS.minor + 1)
    before = {talos: contracts.generator_release(talos, f"{talos}.0") for talos in SUPPORT}
    monkeypatch.setitem(LIBRARIES, following, Version(1, following.minor, 0))
    monkeypatch.setattr(contracts, "NEWEST_TALOS", following)
    monkeypatch.setattr(contracts, "DEFAULT_RELEASE", (1, following.minor, 0))
    assert {talos: contracts.generator_release(talos, f"{talos}.0") for talos in SUPPORT} == before
    assert contracts.generator_release(following, "") == (1, following.minor, 0)


@pytest.mark.parametrize(
    ("contract", "runs", "release"),
    [(10, "", (1, 13, 9)), (12, "v1.12.4", (1, 13, 9)), (13, "v1.14.0", (1, 14, 0)), (14, "v1.14.0", (1, 14, 1))],
)
def test_generator_is_no_older_than_the_contract_or_the_node(contract, runs, release):
    assert contracts.generator_release(Contract(1, contract), runs) == release


def test_predicate_takes_every_notation():
    has_feature = Since(13, 6)
    assert all(map(has_feature, [(1, 13, 6), Version(1, 13, 6), Contract(1, 13), (1, 14, 0), Contract(2, 0)]))
    assert not any(map(has_feature, [(1, 13, 5), Version(1, 13, 5), Contract(1, 12), (1, 12, 999)]))


def test_predicate_holds_from_its_backport_on():
    has_feature = Since(14, 3, backport=(13, 11))
    assert all(map(has_feature, [(1, 13, 11), Version(1, 13, 12), Contract(1, 13), (1, 14, 3), (1, 15, 0)]))
    assert not any(map(has_feature, [(1, 13, 10), (1, 14, 2), Contract(1, 12), (1, 12, 999)]))


@pytest.mark.parametrize("digest", ["", DIGEST])
@pytest.mark.parametrize("tag", ["", "v1.35.4"])
@pytest.mark.parametrize(
    ("repository", "registry"),
    [("kubelet", "docker.io"), ("a/kubelet", "docker.io"), ("ghcr.io/a/kubelet", "ghcr.io"), ("a:50/kubelet", "a:50")],
)
def test_image_reference_is_split_into_its_parts(repository, registry, tag, digest):
    image = ImageRef.parse(repository + (tag and f":{tag}") + (digest and f"@{digest}"))
    assert (image, image.registry, image.name) == (ImageRef(repository, tag, digest), registry, "kubelet")
