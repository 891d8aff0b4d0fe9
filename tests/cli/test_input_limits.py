"""Each input beyond its limit gets an error that names it."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from talos_stacks.core import limits
from talos_stacks.machinery.yaml.load import load
from talos_stacks.project.inventory import InventoryError, read_records
from talos_stacks.topology.node_ranges import expand_nodes
from tests.checkout import ROOT
from tests.cli.support import Run

pytestmark = pytest.mark.slow

PATCH = "patches/all/70-big.yaml"
DEEP = "[" * 5000 + "]" * 5000
CONTAINERD = "/etc/cri/conf.d/20-customization.part"


def write(path: Path, content: str | int) -> None:
    """Write a text, or extend the file to a size."""
    path.parent.mkdir(parents=True, exist_ok=True)
    if isinstance(content, str):
        path.write_text(content)
    else:
        path.touch()
        os.truncate(path, content)


def machine_file(path: str, content: str) -> str:
    return json.dumps({"machine": {"files": [{"op": "create", "permissions": 420, "path": path, "content": content}]}})


@pytest.mark.parametrize(
    ("name", "content", "expected"),
    [
        ("Pulumi.lab.yaml", limits.SETTINGS_BYTES + 1, "larger than the limit of 4 MiB; make it smaller"),
        ("Pulumi.yaml", limits.SETTINGS_BYTES + 1, "larger than the limit of 4 MiB"),
        ("talos-stacks.json", limits.SETTINGS_BYTES + 1, "larger than the limit of 4 MiB"),
        ("Pulumi.lab.yaml", f"config: [{'1,' * limits.YAML_ENTRIES}]", "limit of 200,000 keys"),
        (PATCH, machine_file(CONTAINERD, f"a = {DEEP}"), "more than 100 levels"),
        (PATCH, machine_file(CONTAINERD, f"a = {'1' * 5000}"), "too many digits"),
        (PATCH, "a: 1\n---\n" * limits.YAML_ENTRIES, "limit of 200,000 keys"),
        (PATCH, machine_file("/var/a.json", DEEP), "more than 100 levels"),
    ],
    ids=lambda value: str(value)[:18],
)
def test_check_names_the_file_and_the_limit(checkout: Path, run: Run, name, content, expected):
    write(checkout / name, content)
    _, out, err = run("check")
    assert name in out + err and expected in out + err


@pytest.mark.parametrize(
    ("content", "expected"),
    [(limits.DATA_BYTES + 1, "64 MiB"), (DEEP, "100 levels"), ("[" * 101 + "]" * 101, "100 levels")],
    ids=["large", "very deep", "deep"],
)
def test_hardware_file_has_limits(tmp_path: Path, content, expected):
    write(tmp_path / "hardware/lab.json", content)
    with pytest.raises(InventoryError, match=f"hardware/lab.json is invalid: .*{expected}.*discover --write"):
        read_records(tmp_path, "lab", {})


def test_source_of_an_import_has_a_limit(checkout: Path, run: Run):
    write(checkout / "state.json", limits.DATA_BYTES + 1)
    code, _, err = run("import", "tofu", "--stack=new", str(checkout / "state.json"))
    assert code == 1 and "state.json: it is larger than the limit of 64 MiB" in err


def test_ranges_have_a_limit_together():
    nodes = expand_nodes({"nodes": [{"name": name, "count": 6000} for name in "ab"]})
    assert len(nodes.cluster["nodes"]) == 2 and "makes 12000 nodes" in str(nodes.errors[0])


def test_number_beyond_every_type_is_a_string():
    assert load("1" * 5000) == ["1" * 5000]


def test_manual_states_every_limit():
    page = (ROOT / "docs/reference/limits.md").read_text()
    for name in filter(str.isupper, vars(limits)):
        value = getattr(limits, name)
        size = f" {value >> 20} MiB" if value >> 20 else f" {value >> 10} KiB"
        assert (size if name.endswith("BYTES") else f" {value:,} ") in page, name


@pytest.mark.parametrize(("platform", "size", "code"), [("linux", 120, 0), ("linux", 128, 2), ("darwin", 128, 0)])
def test_check_reports_a_configuration_that_pulumi_cannot_pass(platform, size, code, checkout, run, monkeypatch):
    monkeypatch.setattr("talos_stacks.engine.workspace.checks.sys", SimpleNamespace(platform=platform))
    file = checkout / "Pulumi.lab.yaml"
    file.write_text(f"{file.read_text()}    data: {{ note: {'a' * size * 1024} }}\n")
    result, out, err = run("check", "--stack", "lab")
    assert result == code and ("which Linux limits to 128 KiB" in out + err) is (size == 128)
