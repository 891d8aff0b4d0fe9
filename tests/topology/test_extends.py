"""How `extends` merges shared files, and which files it rejects."""

import json
import shutil
from pathlib import Path

import pytest

from talos_stacks.findings import parse_path
from talos_stacks.topology import stackfile
from tests.checkout import ROOT
from tests.projects import share_settings, write_files


def read(folder: Path, cluster: str, **shared: str) -> stackfile.StackFileContents:
    files = {"Pulumi.s": f"config:\n  talos-stacks:cluster: {{ {cluster} }}\n", **shared}
    return stackfile.read("s", write_files(folder, {f"{name}.yaml": text.encode() for name, text in files.items()}))


@pytest.mark.parametrize(
    ("shared", "own", "merged"),
    [
        ("data: { x: 1, y: { z: 1 } }", "data: { x: 2, y: { w: 2 } }", {"data": {"x": 2, "y": {"w": 2, "z": 1}}}),
        ("nodes: [{ name: a, zone: a }, b]", "nodes: [{ name: c }]", {"nodes": [{"name": "c"}]}),
        ("data: { x: 1, y: { z: 1 } }", "data: { x: { z: 1 }, y: false }", {"data": {"x": {"z": 1}, "y": False}}),
        ("data: { x: 1, y: null }", "data: { x: null, z: null }", {"data": {"y": None, "z": None}}),
        ("rollout: { soak: 1 }", "rollout: {}", {"rollout": {"soak": 1}}),
        ("rollout: { soak: 1 }", "rollout: null", {}),
        ("# nothing yet", "rollout: null, rolout: null", {"rolout": None}),
        ('\ufeff{\r\n"name": off}\r\n', "", {"name": "off"}),
    ],
)
def test_stack_wins(tmp_path: Path, shared: str, own: str, merged: dict) -> None:
    assert read(tmp_path, f"extends: a.yaml, {own}", a=shared).config["cluster"] == merged


def test_common_base_applies_once_and_values_keep_their_origin(tmp_path: Path) -> None:
    file = read(
        tmp_path,
        "extends: [a.yaml, ./b.yaml], nodes: [{ name: n }], data: { gone: null }",
        base="data: { x: base, y: base, z: base, gone: 010 }\nnodes: [{ zone: a }]",
        a="extends: base.yaml\ndata: { x: a, y: a, gone: null }",
        b="extends: base.yaml\n\ndata: { y: b }",
    )
    assert file.config["cluster"]["data"] == {"x": "a", "y": "b", "z": "base"} and not file.misread
    origins = {"data.x": "a.yaml:2", "data.y": "b.yaml:3", "data.z": "base.yaml:1", "nodes[0].zone": "Pulumi.s.yaml:2"}
    assert {path: str(file.origins.location_of(parse_path(path))) for path in origins} == origins


@pytest.mark.parametrize("name", ["lab", "homelab", "openstack", "prod", "staging", "takeover"])
def test_moved_settings_keep_their_values_and_order(tmp_path: Path, name: str) -> None:
    share_settings(Path(shutil.copy(ROOT / f"Pulumi.{name}.yaml", tmp_path)), "name", "nodes")
    assert json.dumps(stackfile.read(name, tmp_path).config) == json.dumps(stackfile.read(name, ROOT).config)


@pytest.mark.parametrize(
    ("shared", "message"),
    [
        ("extends: b.yaml", "b.yaml:1: extends: a.yaml closes a cycle: a.yaml -> b.yaml -> a.yaml"),
        ("extends: [x/../../b.yaml]", "a.yaml:1: extends[0]: x/../../b.yaml is outside the project"),
        ("extends: /b.yaml", "is outside the project"),
        ("extends: up/b.yaml", "follows a link to a file outside the project"),
        ("extends: link.yaml", "name its target, b.yaml"),
        ("extends: bb.yaml", 'does not exist; did you mean "b.yaml"?'),
        ("extends: Pulumi.s.yaml", "has the name of a stack file"),
        ("extends: patches/b.yaml", "is in the folder of the machine config patches"),
        ("extends: shared", "is not a YAML file"),
        ("extends: { b: 1 }", "a mapping is not a file name"),
        ("extends:", "nothing is not a file name"),
        ("\ndata: { x: [{ secure: hunter2 }] }", "a.yaml:2: data.x[0]: is a secret"),
        ("talos-stacks:token: hunter2", "belongs in a stack file"),
        ("config: { talos-stacks:cluster: {} }", "a.yaml:1: config: belongs in a stack file"),
        ("name: a\nname: b", "a.yaml:2: is not valid YAML"),
        ("name: a\n---\nname: b", "starts a second YAML document"),
        ("- hunter2", "is not a mapping"),
        pytest.param("#" * (1 << 20) + "\n", "limit of 1,048,576 bytes", id="size"),
        pytest.param("data: " + "[" * 500 + "]" * 500, "nested too deeply", id="nesting"),
    ],
)
def test_unusable_file_is_an_error(tmp_path: Path, shared: str, message: str) -> None:
    (tmp_path / "up").symlink_to("..")
    (tmp_path / "link.yaml").symlink_to("b.yaml")
    with pytest.raises(stackfile.StackFileError) as error:
        read(tmp_path, "extends: a.yaml, data: null", a=shared, b="extends: a.yaml")
    assert message in str(error.value) and "hunter2" not in str(error.value)


def test_files_levels_and_values_are_limited(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    chain = {f"f{n}": f"extends: f{n - 1}.yaml" if n else "name: a" for n in range(33)}
    names = [f"{name}.yaml" for name in chain]
    for within, beyond, limit in ((names[7], names[8], "8 levels"), (names[:32], names, "32 shared files")):
        assert read(tmp_path, f"extends: {within}", **chain).config["cluster"] == {"name": "a"}
        with pytest.raises(stackfile.StackFileError, match=limit):
            read(tmp_path, f"extends: {beyond}")
    monkeypatch.setattr("talos_stacks.topology.stackfile.layers.MAX_NODES", 5)
    with pytest.raises(stackfile.StackFileError, match="5 shared values"):
        read(tmp_path, "extends: f2.yaml")
