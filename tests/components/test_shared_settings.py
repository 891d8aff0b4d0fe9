"""The program merges the shared files into the config that Pulumi passes."""

import shutil
from pathlib import Path

import pulumi
import pytest
from talos_stacks.components.cluster_args import ClusterArgs
from talos_stacks.components.stack import load_stack

from talos_stacks.topology import stackfile
from tests.checkout import ROOT
from tests.components.mocked import run_program
from tests.projects import share_settings


@pytest.fixture
def project(tmp_path: Path) -> Path:
    (tmp_path / "patches").mkdir()
    share_settings(Path(shutil.copy(ROOT / "Pulumi.lab.yaml", tmp_path)), "name", "nodes")
    return tmp_path


def load(project: Path) -> ClusterArgs:
    loaded, own = [], stackfile.read("lab", project, merge=False).config["cluster"]
    run_program(lambda: loaded.append(load_stack(folder=project)), config={"talos-stacks:cluster": own}, preview=True)
    return loaded[0].cluster


def test_moved_settings_give_the_same_arguments(project: Path) -> None:
    assert load(project).topology == stackfile.read("lab", ROOT).config["cluster"]


@pytest.mark.parametrize(
    ("file", "text", "message"),
    [
        ("shared/base.yaml", "\nversions: { talos: latest }", "shared/base.yaml:2: versions.talos: latest"),
        ("shared/base.yaml", "data: { a: 010 }", "shared/base.yaml:1: data.a: 010"),
        ("shared/base.yaml", "extends: shared/base.yaml", "closes a cycle"),
        ("Pulumi.yaml", "config: { cluster: { value: { firewall: {} } } }", "Pulumi.yaml:1: cluster: .*`extends`"),
    ],
)
def test_error_names_its_file(project: Path, file: str, text: str, message: str) -> None:
    (project / file).write_text(text)
    with pytest.raises(pulumi.RunError, match=message):
        load(project)


def test_mapping_in_python_can_extend_a_file(project: Path) -> None:
    own, names = stackfile.read("lab", project, merge=False).config["cluster"], []
    run_program(lambda: names.append(ClusterArgs(own, folder=project).name), stack="other", preview=True)
    assert names == ["lab"]


def test_preview_warns_about_a_key_without_a_value(project: Path, monkeypatch) -> None:
    shared, stack = project / "shared/base.yaml", project / "Pulumi.lab.yaml"
    shared.write_text(f"{shared.read_text()}firewall: {{ talosApi: [127.0.0.0/8] }}\n")
    stack.write_text(stack.read_text().replace("    name: lab\n", "    name: lab\n    firewall:\n"))
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    monkeypatch.setattr("pulumi.get_stack", lambda: "lab")
    load(project)
    assert any("firewall: has no value, which removes the setting of shared/base.yaml" in line for line in warnings)
